"""`Shard`: the objects that one of several managers reconciles. Pure."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass

from informers import LabelSelector, Object


@dataclass(frozen=True, slots=True)
class Shard:
    """The objects that `selector` matches."""

    selector: LabelSelector

    def has(self, obj: Object) -> bool:
        """Whether `obj` is in the shard."""
        return self.selector.matches(obj.labels)

    def narrow(self, labels: LabelSelector | str | None) -> str:
        """Return a selector for the objects of the shard that also match `labels`."""
        return f"{self.selector},{labels or ''}".rstrip(",")


def shard_name(name: str, scope: object) -> str:
    """Return `name` with a suffix that depends only on the text of `scope`, such as the selector of a shard."""
    return f"{name}-{hashlib.sha256(str(scope).encode()).hexdigest()[:8]}"
