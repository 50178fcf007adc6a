"""`FailedWrite`: what the reconcile function learns about a write that has failed. `state.retries` has the backoff."""

from dataclasses import dataclass
from typing import Literal

from informers import ObjectKey
from pysedna.controller.children.model.tracking import ChildId

type Verb = Literal["create", "update", "delete"]
type Request = tuple[Verb, ChildId]


@dataclass(frozen=True, slots=True)
class FailedWrite:
    """A write that has failed and will be tried again, see `Children.failed_writes`.

    :param verb: "create", "update" or "delete"
    :param kind: the kind of the child, such as "Pod"
    :param key: the key of the child
    :param error: why the write failed. If the error of a retry differs only in words that contain digits, such as a
        request id or a count, the earlier error is kept
    :param persistent: True if the write has failed more than once. Also True if this write, or another write that was
        sent together with it, took more than a second to fail
    """

    verb: Verb
    kind: str
    key: ObjectKey
    error: Exception
    persistent: bool
