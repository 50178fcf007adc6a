"""The caches that a job's reconciler reads."""

from __future__ import annotations

from collections.abc import Mapping

from informers import Lister, NotFoundError, Object, ObjectKey
from informers.kinds import GroupVersionKind

Listers = Mapping[GroupVersionKind, Lister]
"""One lister per kind. The one of Secrets has metadata only."""


def look_up(lister: Lister, namespace: str, name: str) -> Object | None:
    """An object from a cache, None if it is not there."""
    try:
        return lister.get(ObjectKey(namespace, name))
    except NotFoundError:
        return None
