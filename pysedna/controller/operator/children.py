"""Applies and deletes the children of one object during one reconcile. `manifests` decides, this module sends.

Each write names the version of the child that was checked, so a stale cache leads to a conflict and a live read, never
to a change of another owner's object. For the same reason a cache may lack objects, such as one without our label.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import groupby
from typing import Any, NamedTuple, Protocol, TypeAlias, TypeVar, overload

from informers import (
    ApiError,
    Client,
    ConflictError,
    InvalidError,
    NotFoundError,
    Object,
    ObjectKey,
    Resource,
)
from informers.objects.models import Kind, from_object, kind_of, to_json
from pysedna.controller.arguments import expect
from pysedna.controller.errors import Cancelled, OwnershipConflict, TemporaryError
from pysedna.controller.operator import manifests
from pysedna.controller.operator.manifests import Json
from pysedna.controller.operator.strays import Strays
from pysedna.controller.reconcile.caches import Cache, get_live
from pysedna.controller.reconcile.seen_secrets import SeenSecrets
from pysedna.controller.reconcile.shard import Shard
from pysedna.controller.util.ownership import add_finalizer

T = TypeVar("T")

BY_OWNER = "owner-uid"  # the name of an index
# etcd is at revision 1 before its first write, so no object has this version. An apply that names it fails with a
# conflict if the object exists, and creates it otherwise.
_ONLY_IF_ABSENT = "1"
_RETRIES = 3
# The server has no code for it.
_IMMUTABLE = re.compile(r"immutable|(?:may not|cannot) (?:be )?(?:change|update|add or remove)|Forbidden: updates to")


class _Model(Protocol):
    @property
    def metadata(self) -> object: ...


Child: TypeAlias = _Model | Mapping[str, Any]
"""An object for `Context.apply_children`: a model, or a dict with apiVersion and kind."""


class Children:
    """What `Context.apply_children` returns: the children as they are stored, with their status.

    ``children[Deployment]`` is the only child of a kind, and ``children[Deployment, "web"]`` the one with that name or
    "namespace/name". Both raise KeyError unless there is exactly one. Iteration yields `informers.Object` values.

    :param objects: in the order in which they were named
    """

    def __init__(self, objects: Sequence[Object]) -> None:
        self._objects = objects

    def __iter__(self) -> Iterator[Object]:
        return iter(self._objects)

    def __len__(self) -> int:
        return len(self._objects)

    @overload
    def __getitem__(self, index: type[T] | tuple[type[T], str]) -> T: ...
    @overload
    def __getitem__(self, index: tuple[str, str] | tuple[tuple[str, str], str]) -> Object: ...
    def __getitem__(self, index: Any) -> Any:
        expect(isinstance(index, type | tuple), "index", "a kind, as in children[Deployment]", index)
        kind, name = index if isinstance(index, tuple) and not isinstance(index[0], str) else (index, "")
        wanted = kind_of(kind)
        found = [obj for obj in self if _kind(obj) == wanted and name in ("", obj.name, str(obj.key))]
        if len(found) != 1:
            what = f"{wanted.kind} {name}".rstrip()
            raise KeyError(f"expected one child {what}, found {len(found)}; select one with children[kind, name]")
        return from_object(found[0], kind) if isinstance(kind, type) else found[0]


class OwnedKind(NamedTuple):
    """The cache of a kind of children, which has the index `BY_OWNER`, and whether they are updated."""

    cache: Cache
    update: bool


class ChildSet:
    """The children of `owner` during one reconcile. `owner` is replaced when it gets the finalizer."""

    def __init__(
        self,
        owner: Object,
        controller: str,
        kinds: Mapping[Kind, OwnedKind],
        client: Client,
        secrets: SeenSecrets,
        strays: Strays,
        shard: Shard | None = None,
    ) -> None:
        self.owner = owner
        self.finalizer = manifests.finalizer_of(controller)
        self.changed: Object | None = None  # the last child that an apply has created or changed
        self._controller = controller
        self._kinds = kinds
        self._client = client
        self._secrets = secrets
        self._strays = strays
        self._shard = shard
        self._known_strays = strays.of(owner)  # later ones cause another reconcile
        self._named: set[tuple[Kind, ObjectKey]] = set()
        self._applied: list[Object] = []
        self._kept: dict[str, Object] = {}  # by uid, what `current` has returned of the kinds that are not updated
        self._calls: list[bool] = []  # whether each call of `apply` has succeeded

    def add_finalizer(self) -> None:
        """Keep the owner until the controller has cleaned up."""
        self.owner = add_finalizer(self._client.resource(_kind(self.owner)), self.owner, self.finalizer)

    def current(self, kind: tuple[str, str]) -> list[Object]:
        """See `Context.children`."""
        owned = self._owned(kind)
        ours = [child for child in self._indexed(owned.cache) if not manifests.is_copy(child, self._controller)]
        self._secrets.add(kind, *ours)
        if not owned.update:
            self._kept |= {child.uid: child for child in ours}
        return sorted(ours, key=lambda child: child.key)

    def apply(self, children: Iterable[Child]) -> Children:
        """See `Context.apply_children`."""
        self._calls.append(False)
        valid = isinstance(children, Iterable) and not isinstance(children, Mapping)
        expect(valid, "children", "a list or a generator of objects", type(children))
        stored: list[Object] = []
        for kind, group in groupby([self._to_json(child) for child in children], _kind):
            resource = self._client.resource(kind)
            errors = []
            for child, manifest in [(child, self._manifest(resource, child)) for child in group]:
                kept = self._kept.get((child.get("metadata") or {}).get("uid", ""))
                try:
                    stored.append(self._apply(resource, manifest, kept))
                    self._secrets.add(kind, stored[-1])
                except (ApiError, TemporaryError) as error:
                    errors.append(error)
            if errors:  # what follows may depend on it: a pod must not mount the Secret that was just refused
                raise errors[0]
        self._applied += stored
        self._calls[self._calls.index(False)] = True
        return Children(stored)

    def prune(self) -> None:
        """Delete the children that were not named, if `apply` was called and has never failed."""
        if self._calls and all(self._calls):
            self._delete(self._cached(except_for=self._named))
            self._delete(self._unnamed_strays())
            self._strays.forget(self.owner, self._known_strays)

    def is_loading(self) -> bool:
        """Whether a cache is about to get further children. One that cannot be filled does not count."""
        statuses = [owned.cache.informer.status() for owned in self._kinds.values()]
        return any(not status.synced and not status.last_error for status in statuses)

    def delete_unreferenced(self) -> bool:
        """Delete the children that the garbage collector does not know; return False if it has orphaned the others."""
        children = {child.uid: child for child in (*self._cached(), *self._unnamed_strays(), *self._applied)}
        others = [child for child in children.values() if manifests.can_reference(self.owner, child.namespace)]
        if others and all(child.controller is None for child in others):
            return False
        self._delete(child for child in children.values() if not manifests.can_reference(self.owner, child.namespace))
        return True

    def _owned(self, kind: tuple[str, str]) -> OwnedKind:
        if kind not in self._kinds:
            raise ValueError(f"{self._controller} does not own {' '.join(kind)}: add it to owns")
        return self._kinds[kind]

    def _to_json(self, child: Child) -> Json:
        data = to_json(child)
        expect(data.get("apiVersion") and data.get("kind"), "children", "objects with apiVersion and kind", data)
        self._owned(_kind(data))
        self._secrets.add(_kind(data), data)
        return data

    def _manifest(self, resource: Resource, child: Json) -> Json:
        manifest = manifests.manifest_of(child, self.owner, self._controller, namespaced=resource.info().namespaced)
        kind, key = _kind(manifest), _key(manifest)
        if self._shard is not None:
            self._check_shard_labels(self._shard, child, f"{kind[1]} {key}")
            manifest = manifests.with_shard_labels(manifest, self.owner, self._shard.keys)
        if not self._kinds[kind].cache.covers(key):
            raise ValueError(f"the namespace of {kind[1]} {key} is not watched: add it to Owns(..., namespaces=)")
        selector = self._kinds[kind].cache.label_selector
        if not selector.matches(manifest["metadata"]["labels"]):
            raise ValueError(f"{kind[1]} {key} would not be watched: its labels must match {selector}")
        if (kind, key) in self._named:
            raise ValueError(f"{kind[1]} {key} is named twice: give each child of a kind its own metadata.name")
        self._named.add((kind, key))
        return manifest

    def _check_shard_labels(self, shard: Shard, child: Json, name: str) -> None:
        metadata = child.get("metadata") or {}
        if metadata.get("uid"):
            return  # built from its stored state, which may be from before a move
        for key in shard.keys:
            value = (metadata.get("labels") or {}).get(key)
            if value not in (None, self.owner.labels.get(key)):
                raise ValueError(
                    f"{name} cannot have the label {key}={value}: the selector {shard.selector} names it, so it is "
                    "copied from the owner. Select the shards by another label"
                )

    def _apply(self, resource: Resource, manifest: Json, kept: Object | None) -> Object:
        def write(current: Object | None) -> Object:
            if current is None and kept is not None and kept.key == key:
                return kept  # deleted since it was read: a Job must not run a second time
            return self._write(resource, manifest, current)

        key = _key(manifest)
        if not manifests.can_reference(self.owner, key.namespace):
            self.add_finalizer()
        cache = self._kinds[_kind(manifest)].cache
        cached = cache.informer.lister.get(key)
        stored = write_checked(resource, key, cached, write)
        if stored is cached and (cache.options.metadata_only or cache.informer.transform):
            live = get_live(resource, key)  # the caller expects the whole child
            if live is not None and live.resource_version == stored.resource_version:
                return live
            return write_checked(resource, key, live, write)
        return stored

    def _write(self, resource: Resource, manifest: Json, current: Object | None) -> Object:
        if current is None:
            return self._create(resource, manifest)
        self._check_owner(current)
        if self._shard is not None:
            self._check_shard(current)
            current = relabel(resource, current, self._shard.label_patch(current, self.owner))
        marks = manifests.missing_marks(current, manifest)
        version = {"uid": current.uid, "resourceVersion": current.resource_version}
        if not self._kinds[_kind(manifest)].update or current.deletion_timestamp is not None:
            return resource.patch(current.key, {"metadata": marks | version}) if marks else current
        if not marks and manifests.is_up_to_date(current, manifest, self._controller):
            return current
        try:
            return self._send(resource, manifest, **version)
        except InvalidError as error:
            if _IMMUTABLE.search(str(error)):
                raise TemporaryError(
                    f"an immutable field of {current.kind} {current.key} would change. Undo the change, give the child "
                    f"another name, or delete it so that it is created again. {error}"
                ) from error
            if (entries := manifests.claim_replacements(current, manifest, self._controller)) is None:
                raise
        claimed = resource.patch(current.key, {"metadata": {"managedFields": entries, **version}})
        return self._send(resource, manifest, uid=claimed.uid, resourceVersion=claimed.resource_version)

    def _create(self, resource: Resource, manifest: Json) -> Object:
        self._check_shard(None)  # the reconcile may want it only because another shard has taken its siblings
        child = self._send(resource, manifest, resourceVersion=_ONLY_IF_ABSENT)
        if self._shard is not None and not manifests.can_reference(self.owner, child.namespace):
            # Another shard may have finalized the owner meanwhile, and the garbage collector does not know this child.
            owner = self._live_owner()
            if owner is None or (owner.deletion_timestamp is not None and not self._shard.has(owner)):
                with suppress(NotFoundError):
                    resource.delete(child.key, uid=child.uid, propagation="Background")
                raise Cancelled("the object has been deleted")
        return child

    def _send(self, resource: Resource, manifest: Json, **preconditions: str) -> Object:
        body = {**manifest, "metadata": manifest["metadata"] | preconditions}
        # An apply refuses unknown fields in any case. Validation would parse it again only to find duplicate keys.
        stored = resource.apply(body, field_manager=self._controller, force=True, field_validation="Ignore")
        if stored.resource_version != preconditions["resourceVersion"]:
            self.changed = stored
        return stored

    def _check_owner(self, child: Object) -> None:
        if not self._is_ours(child):
            if self.owner.uid in manifests.owner_uids(child) and self._rival(child):
                raise OwnershipConflict(
                    f"{child.kind} {child.key} belongs to the reconciler {self._rival(child)}: use another name. "
                    f"If that reconciler no longer exists, remove the label {manifests.CONTROLLER}"
                )
            other = child.controller
            whose = f" but to {other.kind} {other.name} with uid {other.uid}" if other is not None else ""
            raise OwnershipConflict(
                f"{child.kind} {child.key} already exists and does not belong to {self.owner.kind} {self.owner.key}"
                f"{whose}: delete it, or use another name"
            )

    def _check_shard(self, child: Object | None) -> None:
        """Raise Cancelled if the owner has left the shard. For a `child` in the shard, its version is check enough."""
        if self._shard is not None and (child is None or not self._shard.has(child)):
            owner = self._live_owner()
            if owner is not None and not self._shard.has(owner):
                raise Cancelled(f"the object has left the shard {self._shard.selector}")

    def _live_owner(self) -> Object | None:
        owner = get_live(self._client.resource(_kind(self.owner)), self.owner.key)
        return owner if owner is not None and owner.uid == self.owner.uid else None

    def _rival(self, child: Object) -> str | None:
        name = manifests.controller_of(child)
        return None if name == self._controller else name

    def _is_ours(self, child: Object) -> bool:
        if self._rival(child) or self.owner.uid not in manifests.owner_uids(child):
            return False
        if child.controller is not None or not manifests.can_reference(self.owner, child.namespace):
            return True
        # It has lost its owner reference: by an edit, or by `kubectl delete --cascade=orphan`, which our cache may not
        # show yet. client-go's RecheckDeletionTimestamp makes the same live read.
        owner = self._live_owner()
        return owner is not None and owner.deletion_timestamp is None

    def _cached(self, except_for: Container[tuple[Kind, ObjectKey]] = ()) -> Iterator[Object]:
        for kind, owned in self._kinds.items():
            for child in self._indexed(owned.cache):
                if (kind, child.key) not in except_for and not manifests.is_copy(child, self._controller):
                    yield child

    def _unnamed_strays(self) -> Iterator[Object]:
        for stray in self._known_strays:
            if (stray.kind, stray.key) not in self._named and not self._kinds[stray.kind].cache.is_absent():
                child = get_live(self._client.resource(stray.kind), stray.key)
                if child is not None and child.uid == stray.uid:
                    yield child

    def _indexed(self, cache: Cache) -> list[Object]:
        if self.owner.deletion_timestamp is not None:
            return cache.informer.lister.by_index(BY_OWNER, self.owner.uid)
        # The children in a namespace that syncs later cause another reconcile, as long as the owner exists.
        return cache.by_index(BY_OWNER, self.owner.uid)

    def _delete(self, children: Iterable[Object]) -> None:
        def delete(resource: Resource, child: Object | None) -> None:
            if child is not None and child.deletion_timestamp is None and self._is_ours(child):
                self._check_shard(child)
                version = child.resource_version
                resource.delete(child.key, uid=child.uid, resource_version=version, propagation="Background")
                self._strays.mark_deleted(child)

        for child in children:
            resource = self._client.resource(_kind(child))
            write_checked(resource, child.key, child, partial(delete, resource))


def relabel(resource: Resource, child: Object, labels: Mapping[str, str | None]) -> Object:
    """Merge `labels`, if there are any, into those of this version of `child`, and return it as stored."""
    metadata = {"labels": labels, "uid": child.uid, "resourceVersion": child.resource_version}
    return resource.patch(child.key, {"metadata": metadata}) if labels else child


def write_checked(resource: Resource, key: ObjectKey, known: Object | None, write: Callable[[Object | None], T]) -> T:
    """Call `write` with the `known` state of an object; if that was stale, with the live one. None means absent."""
    for _ in range(_RETRIES):
        stale = (ConflictError,) if known is None else (ConflictError, NotFoundError)
        with suppress(*stale):
            return write(known)
        known = get_live(resource, key)
    return write(known)


def _kind(obj: Mapping[str, Any]) -> tuple[str, str]:
    return (obj.api_version, obj.kind) if isinstance(obj, Object) else (obj["apiVersion"], obj["kind"])


def _key(manifest: Json) -> ObjectKey:
    return ObjectKey(manifest["metadata"].get("namespace", ""), manifest["metadata"]["name"])
