"""`Shard`: the objects that one of several managers reconciles, and the labels that their children need. Pure.

A child copies each label that the selector names from its owner, and lacks those that its owner lacks. So the selector
matches either both or neither, whatever its operators.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass

from informers import LabelSelector, Object


@dataclass(frozen=True, slots=True)
class Shard:
    """The objects that `selector` matches."""

    selector: LabelSelector

    @property
    def keys(self) -> list[str]:
        """The labels that decide whether an object is in the shard."""
        return sorted({requirement.key for requirement in self.selector.requirements})

    def has(self, obj: Object) -> bool:
        """Whether `obj` is in the shard."""
        return self.selector.matches(obj.labels)

    def narrow(self, labels: LabelSelector | str | None) -> str:
        """Return a selector for the objects of the shard that also match `labels`."""
        return f"{self.selector},{labels or ''}".rstrip(",")

    def label_patch(self, child: Object, owner: Object) -> dict[str, str | None]:
        """Return the merge patch for the labels of `child` that moves it to `owner`; empty if it is there."""
        return {key: owner.labels.get(key) for key in self.keys if child.labels.get(key) != owner.labels.get(key)}


def shard_name(name: str, scope: object) -> str:
    """Return `name` with a suffix that depends only on the text of `scope`, such as the selector of a shard."""
    return f"{name}-{hashlib.sha256(str(scope).encode()).hexdigest()[:8]}"
