"""`Webhook`: a function that the API server calls when an object of a given kind is written."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Literal, get_args

from informers import Kind, kind_of
from informers.support import checked
from pysedna.controller.webhooks.request import AdmissionRequest, Operation

type FailurePolicy = Literal["Fail", "Ignore"]


@checked
@dataclass(frozen=True, slots=True)
class Webhook:
    """A mutating or validating webhook, as `Manager.webhook` declares it."""

    kind: Kind
    """The class into which objects are decoded, or (api_version, kind) if the function takes dicts."""
    function: Callable[[Any, AdmissionRequest[Any]], object]
    """Called with the object and the request. It must return None."""
    mutating: bool = False
    """Whether the changes that the function makes to the object are stored."""
    operations: Sequence[Operation] = ("CREATE", "UPDATE")
    """The operations for which the function is called."""
    failure_policy: FailurePolicy = "Fail"
    """Whether writes fail or pass while the webhook cannot be reached."""

    def __post_init__(self) -> None:
        argument = "default" if self.mutating else "validate"
        allowed = ("CREATE", "UPDATE") if self.mutating else get_args(Operation.__value__)
        if not self.operations or not set(self.operations) <= set(allowed):
            raise ValueError(
                f"operations: expected a list of {', '.join(allowed)} for {argument}, got {self.operations!r}"
            )

    @property
    def path(self) -> str:
        """The URL path, named as in controller-runtime: "/mutate-apps-v1-deployment" or "/validate--v1-pod"."""
        api_version, kind = kind_of(self.kind)
        group, _, version = api_version.rpartition("/")
        return f"/{'mutate' if self.mutating else 'validate'}-{group.replace('.', '-')}-{version}-{kind.lower()}"
