"""`JustCreated` spares the second reconcile of a new object most of its work.

The events of new children queue their owner again. If that reconcile names the very same children, and the cache has
them as the server has returned them, there is nothing to check. This only saves time: without an entry, the plan finds
that nothing has to be written.
"""

from __future__ import annotations

import hashlib
import threading
from collections.abc import Sequence
from typing import NamedTuple

import msgspec
from cachetools import FIFOCache

from informers import Object
from informers.objects.views import Json
from pysedna.controller.children.marks import ChildId
from pysedna.controller.children.owned import OwnedKinds
from pysedna.controller.children.result import Outcome

_LIMIT = 256  # owners


class _Entry(NamedTuple):
    digest: bytes
    versions: Sequence[tuple[ChildId, str, str]]  # with the API version and the resourceVersion


class JustCreated:
    """The children that the last reconcile of an owner has created. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._entries: FIFOCache[str, _Entry] = FIFOCache(_LIMIT)

    def add(self, owner: Object, given: Sequence[Json], outcomes: Sequence[Outcome]) -> None:
        """Note that the children in `given` have been created, and need no further write."""
        versions = [
            (each.id, obj.api_version, obj.resource_version) for each in outcomes if (obj := each.stored) is not None
        ]
        entry = _Entry(_digest(owner, given), versions)
        with self._lock:
            self._entries[owner.uid] = entry

    def take(self, owner: Object, given: Sequence[Json], kinds: OwnedKinds) -> list[Outcome] | None:
        """Return the outcomes for `given` if nothing has changed since `add`, and forget the owner."""
        with self._lock:
            entry = self._entries.pop(owner.uid, None)
        if entry is None or entry.digest != _digest(owner, given):
            return None
        outcomes = []
        for child, api_version, version in entry.versions:
            owned = kinds[api_version, child.kind]
            stored = owned.cached(child.key)
            if stored is None or stored.resource_version != version or owned.is_partial:
                return None
            outcomes.append(Outcome(child, owned.owns, stored))
        return outcomes


def _digest(owner: Object, given: Sequence[Json]) -> bytes:
    return hashlib.sha256(msgspec.json.encode([owner.finalizers, owner.deletion_timestamp, given])).digest()
