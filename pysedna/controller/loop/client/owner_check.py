"""`OwnerCheck`: keeps a hub from giving an object an owner that is in another cluster.

A garbage collector looks for owners only in its own cluster. It would delete such an object at once, and the hub would
create the object again, without end. Two Secrets can lead to the same cluster, and a hub can be its own member. So the
check does not ask where the owner was read, but whether the cluster of the write has it.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Protocol

import msgspec

from informers import ApiError, ForbiddenError, KindNotFoundError, NotFoundError, ObjectKey, ScopeError
from informers.rest import Request
from pysedna.controller.loop.watching.caches import CachedReader


class _InMember(Protocol):
    reader: CachedReader


class _Owner(msgspec.Struct, frozen=True, rename="camel"):
    api_version: str = ""
    kind: str = ""
    name: str = ""
    uid: str = ""

    @property
    def group(self) -> str:
        return self.api_version.rpartition("/")[0]


class _Metadata(msgspec.Struct, rename="camel"):
    owner_references: list[_Owner] | None = None


class _Body(msgspec.Struct):
    metadata: _Metadata


class OwnerCheck:
    """Checks the writes of one reconcile to one cluster. Only an owner that is not cached there costs a request.

    :param reader: of the cluster that is written to
    :param hub: the reader of the hub, if the cluster is a member. All new owners are then checked
    :param members: the members that the reconcile has entered so far, if the cluster is the hub. Only the owners that
        the reconcile may have read there are then checked
    """

    def __init__(
        self, reader: CachedReader, *, hub: CachedReader | None, members: Mapping[ObjectKey, _InMember]
    ) -> None:
        self._reader, self._hub, self._members = reader, hub, members
        self._accepted: set[_Owner] = set()

    def __call__(self, request: Request, timeout: float | None) -> None:
        """Raise ValueError if a write would give its object an owner that the cluster does not have."""
        if self._hub is not None:  # the response is an object of the member, like one that was read
            self._reader.note_read((request.info.api_version, request.info.kind), request.key)
        elif not self._members:
            return
        for owner in _owners_in(request) - self._accepted:
            if self._is_missing(owner, request.namespace, timeout) and not self._has_already(request, owner, timeout):
                raise ValueError(
                    f"{owner.kind} {owner.name} cannot own {request.info.kind} {request.key or ''}: the cluster of "
                    "that object does not have this owner, so its garbage collector would delete the object. "
                    "Leave out owners from other clusters, and delete the object in finalize"
                )

    def _is_missing(self, owner: _Owner, namespace: str, timeout: float | None) -> bool:
        others = [self._hub] if self._hub is not None else [each.reader for each in [*self._members.values()]]
        sources = [reader for reader in others if _has_seen(reader, owner, namespace)]
        if self._hub is None and not sources:
            return False
        is_here = _has(self._reader, owner, namespace, timeout)
        if is_here is None:
            is_here = not any(_has(reader, owner, namespace, timeout) for reader in sources)
        if is_here:
            self._accepted = {owner}  # the objects of one owner follow each other, and a task may run for months
        return not is_here

    def _has_already(self, request: Request, owner: _Owner, timeout: float | None) -> bool:
        """Return whether the stored object has the reference. An object may be edited while it outlives its owner."""
        if request.name:
            with suppress(ApiError):
                resource = self._reader.client.resource(request.info.api_version, request.info.kind)
                stored = resource.get(ObjectKey(request.namespace, request.name), timeout=timeout)
                return any(each.uid == owner.uid for each in stored.owner_references)
        return False


def _has_seen(reader: CachedReader, owner: _Owner, namespace: str) -> bool:
    """Return whether the reconcile may have got `owner` from the cluster of `reader`."""
    keys = _keys(owner, namespace)
    return any(reader.has_read(owner.group, owner.kind, key) for key in keys) or _is_cached(reader, owner, namespace)


def _has(reader: CachedReader, owner: _Owner, namespace: str, timeout: float | None) -> bool | None:
    """Return whether the cluster of `reader` has `owner`, or None if we are not allowed to ask."""
    if _is_cached(reader, owner, namespace):
        return True
    resource = reader.client.resource(owner.api_version, owner.kind)
    try:
        key = ObjectKey(namespace if resource.info(timeout=timeout).namespaced else "", owner.name)
        return resource.get(key, timeout=timeout).uid == owner.uid
    except KindNotFoundError, NotFoundError, ScopeError:
        return False
    except ForbiddenError:
        return None


def _is_cached(reader: CachedReader, owner: _Owner, namespace: str) -> bool:
    return any(reader.has_cached(owner.group, owner.kind, key, owner.uid) for key in _keys(owner, namespace))


def _keys(owner: _Owner, namespace: str) -> set[ObjectKey]:
    return {ObjectKey(namespace, owner.name), ObjectKey("", owner.name)}  # an owner may be cluster-scoped


def _owners_in(request: Request) -> set[_Owner]:
    """Return the complete owner references in the manifest or merge patch of a write."""
    if request.body is None or request.subresource or b'"ownerReferences"' not in request.body:
        return set()
    try:
        owners = msgspec.json.decode(request.body, type=_Body).metadata.owner_references or ()
    except msgspec.DecodeError:  # a JSON patch, or something that the server will reject
        return set()
    return {owner for owner in owners if all(msgspec.structs.astuple(owner))}
