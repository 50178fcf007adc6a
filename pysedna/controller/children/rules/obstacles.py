"""Pure code that decides whether an old child is the reason why the API server has rejected a new child.

The API server has no error codes for an occupied node port or a full quota, and admission webhooks choose their own
wording. So this module has to read the error's message.
"""

import re
from collections.abc import Iterable, Iterator

from informers import ApiError, Object
from informers.objects import exceeds_whole_quota

_OCCUPIED = re.compile(r"\b(?:already|in use)\b")
_WORD = re.compile(r"[\w*]+(?:[-./:]+\w+)*")  # a number, an IP address, a host name or the key of an object
# The fields of Services, Ingresses and routes whose values only one object in the cluster can have.
_EXCLUSIVE = ("clusterIP", "clusterIPs", "healthCheckNodePort", "host", "hostnames", "loadBalancerIP", "nodePort")


class Obstacles:
    """The old children of one kind that may have caused the API server to reject new children of that kind."""

    def __init__(self, errors: Iterable[Exception | None]) -> None:
        # The API server reports an occupied healthCheckNodePort with the status code 500. So we also read the message
        # of an error that looks temporary.
        answers = [error for error in errors if isinstance(error, ApiError)]
        self._is_quota_used_up = any(map(is_quota_used_up, answers))
        self._occupied = {word for error in answers if is_occupied(error) for word in _WORD.findall(error.message)}

    def __contains__(self, child: Object) -> bool:
        """Return whether `child` may be the reason for one of the errors.

        The result is True if a quota is used up. The result is also True if an error says that something is occupied,
        and names either `child` or one of the child's node ports, addresses or hosts.
        """
        if self._is_quota_used_up or not self._occupied:
            return self._is_quota_used_up
        return not self._occupied.isdisjoint([str(child.key), *_exclusive_values(child.to_dict().get("spec"))])


def is_occupied(error: ApiError) -> bool:
    """Return whether the error says that something, such as a node port, is in use by another object."""
    return bool(_OCCUPIED.search(error.message))


def is_quota_used_up(error: ApiError) -> bool:
    """Return whether an object was rejected because other objects have used up a ResourceQuota.

    Return False if the object requests more than the whole quota, because deleting other objects would not help.
    """
    return "exceeded quota: " in error.message and not exceeds_whole_quota(error.message)


def _exclusive_values(value: object, field: str = "") -> Iterator[str]:
    if isinstance(value, dict):
        for name, item in value.items():
            yield from _exclusive_values(item, name)
    elif isinstance(value, list):
        for item in value:
            yield from _exclusive_values(item, field)
    elif field in _EXCLUSIVE:
        yield str(value)
