"""Finds out whether pods can never run at the same time, because together they exceed a ResourceQuota.

A dry run cannot tell: the API server judges each pod alone, and reports only the first quota that the pod exceeds.

In case of doubt, the pods count as fitting. So the sums leave out the init containers that end before the worker
starts, and whatever a webhook adds. A quota with scopes is skipped, because that quota might not apply to the pods.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any

from informers import Object
from informers.objects import exact_quantity

_LARGEST = Decimal(2**63 - 1)  # Kubernetes caps quantities at this value
_STANDARD = ("cpu", "memory", "ephemeral-storage")  # of any other resource, a quota counts only the requests


def exceeded_quota(
    pods: Sequence[Mapping[str, Any]], quotas: Iterable[Object], limit_ranges: Iterable[Object]
) -> str | None:
    """Return a message about a quota that `pods` exceed even in an empty namespace, or None if there is no such quota.

    :param pods: manifests of pods, or pod templates.
    :param quotas: the ResourceQuotas of the pods' namespace.
    :param limit_ranges: the LimitRanges of that namespace, which have the default resources of a container.
    """
    ranges = [each for limit_range in limit_ranges for each in limit_range["spec"].get("limits") or ()]
    with_defaults = (each for each in ranges if each["type"] == "Container" and each.get("defaultRequest"))
    defaults: Mapping[str, Any] = next(with_defaults, {})
    totals = {"pods": Decimal(len(pods)), "count/pods": Decimal(len(pods))}
    # A malformed pod needs no error here, because its dry run fails.
    with suppress(AttributeError, LookupError, TypeError, ValueError):
        for name, amount in (each for pod in pods for each in _usage(pod["spec"], defaults)):
            totals[name] = totals.get(name, 0) + min(exact_quantity(amount), _LARGEST)
    for quota in quotas:
        spec = quota.get("spec") or {}
        if spec.get("scopes") or spec.get("scopeSelector"):
            continue
        for name, hard in (spec.get("hard") or {}).items():
            if (total := totals.get(name, 0)) > exact_quantity(hard):
                return f"exceeded quota: {quota.name}, requested: {name}={float(total):.12g}, limited: {name}={hard}"
    return None


def _usage(spec: Mapping[str, Any], defaults: Mapping[str, Any]) -> Iterator[tuple[str, str | int]]:
    """Yield the amounts of each container of a pod, under the names that a quota uses, such as "limits.memory"."""
    sidecars = [each for each in spec.get("initContainers") or () if each.get("restartPolicy") == "Always"]
    for container in (*spec["containers"], *sidecars):
        resources = container.get("resources") or {}
        limits, requests = resources.get("limits") or {}, resources.get("requests") or {}
        # A missing request defaults to the container's own limit, and only then to the value of the LimitRange.
        for name, amount in {**defaults.get("defaultRequest", {}), **limits, **requests}.items():
            yield f"requests.{name}", amount
            if name in _STANDARD:
                yield name, amount
        for name, amount in {**defaults.get("default", {}), **limits}.items():
            if name in _STANDARD:
                yield f"limits.{name}", amount
