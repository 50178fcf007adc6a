"""`OwnedKinds`: the caches of a reconciler's children, in which we look up the stored children of an owner.

The caches select objects by our label, so that a reconciler that owns Secrets does not load every Secret of the
cluster. An object that has lost the label is found again only if a reconcile declares a child of that name. So if a
user removes the label from a child that is no longer desired, the reconciler leaves that object alone.

Whoever can write in a namespace can give an object there any label, annotation or owner reference. So these prove
nothing unless the owner trusts the object's namespace. `OwnedKind.trusts` has the rule, and `OwnedKinds` returns no
object that fails it, except to keep a Namespace from being deleted (see `OwnedKinds.stored`).
"""

from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from informers import Event, GroupVersionKind, LabelSelector, Object, ObjectKey, kind_of
from informers.objects import TRAITS
from pysedna.controller.children.model import tracking
from pysedna.controller.children.model.order import CRD
from pysedna.controller.children.model.pause import pause_changed
from pysedna.controller.children.model.tracking import Owner
from pysedna.controller.children.rules.retention import Retention, Stored, keep_changed
from pysedna.controller.loop.watching.caches import Cache
from pysedna.controller.loop.watching.own_versions import OwnVersions
from pysedna.controller.loop.watching.predicates import all_of, any_of
from pysedna.controller.loop.watching.watches import ALL_NAMESPACES, Owns, Watch

_NAMESPACE = ("v1", "Namespace")
_INDEX = "pysedna.io/by-owner"
_LEFT_BEHIND = "left behind"  # a value in the index by owner, which can be neither a key nor a uid


class OwnedKind(NamedTuple):
    """The `Owns` options and the cache of one kind of children."""

    owns: Owns
    cache: Cache

    def trusts(self, namespace: str, *, owner: ObjectKey) -> bool:
        """Return whether an object of this kind in `namespace` ("" if cluster-scoped) may be a child of `owner`."""
        declared = self.owns.trusted_namespaces
        if namespace in ("", owner.namespace) or declared == ALL_NAMESPACES:
            return True
        return not owner.namespace if declared is None else namespace in declared

    def candidates(self, owner: Object, *, needs_all: bool, within: Set[str] | None = None) -> Iterator[Object]:
        """Yield the cached objects in trusted namespaces that name `owner` in a reference or in their annotations.

        :param needs_all: wait for the cache of each of these namespaces, and raise if a namespace cannot be read
        :param within: the namespaces to search instead of the trusted namespaces
        """

        def is_searched(namespace: str) -> bool:
            return self.trusts(namespace, owner=owner.key) if within is None else namespace in within

        informer = self.cache.informer
        for value in (owner.uid, str(owner.key)):
            if needs_all and informer.namespaces:
                for namespace in filter(is_searched, informer.namespaces):
                    yield from informer.lister.by_index(_INDEX, value, namespace=namespace)
            else:
                found = (informer.lister if needs_all else self.cache).by_index(_INDEX, value)
                yield from (child for child in found if is_searched(child.namespace))

    def cached(self, key: ObjectKey) -> Object | None:
        """Return an object of this kind, if the cache has it."""
        return self.cache.get(key) if self.cache.informer.has_synced(key.namespace) else None


def check_owns(owns: Sequence[Owns]) -> list[Owns]:
    """Validate `owns` and return it, or raise ValueError.

    If the reconciler owns CRDs, all custom kinds in `owns` get ``optional=True``. The CRD of such a kind may itself be
    a child that does not exist yet.
    """
    kinds = [kind_of(child.kind) for child in owns]
    policies: dict[tuple[str, str], object] = {}
    for kind, child in zip(kinds, owns, strict=True):
        if kinds.count(kind) > 1:
            raise ValueError(f"owns must name each kind only once, but has {' '.join(kind)} twice")
        policy = child.update, child.prune, child.keep
        if policies.setdefault((kind.group, kind.kind), policy) != policy:
            raise ValueError(f"owns must give all API versions of {kind.kind} the same update, prune and keep")
    if CRD not in policies:
        return [*owns]
    return [child if kind_of(child.kind) in TRAITS else replace(child, optional=True) for child in owns]


class OwnedKinds:
    """The kinds that one reconciler owns. Thread-safe.

    :param owners: the cache of the reconciled kind
    :param adopt: whether to also cache the objects that do not have our label
    :param cache_of: returns the cache for a watch
    :param enqueue: queues the key of an owner
    :param siblings: the `OwnedKinds` of all reconcilers of the manager. Reconcilers may be added to the list later
    """

    def __init__(
        self,
        reconciler: str,
        owns: Sequence[Owns],
        owners: Cache,
        *,
        adopt: bool,
        cache_of: Callable[[Watch], Cache],
        enqueue: Callable[[ObjectKey], None],
        siblings: Sequence[OwnedKinds] = (),
    ) -> None:
        self._siblings = siblings
        self._reconciler, self._owners, self._adopt = reconciler, owners, adopt
        self._enqueue = enqueue
        self._departed: set[ObjectKey] = set()  # the owners that have left the cache since their last reconcile began
        kinds = [kind_of(child.kind) for child in owns]
        self._own_versions = {kind: OwnVersions(partial(self._enqueue_owners, kind)) for kind in kinds}
        self.watches = [*map(self._watch, owns)]
        self._kinds: dict[tuple[str, str], OwnedKind] = {
            kind_of(child.kind): OwnedKind(child, cache_of(watch))
            for child, watch in zip(owns, self.watches, strict=True)
        }
        for owned in self._kinds.values():
            if _INDEX not in owned.cache.informer.lister.index_names():  # reconcilers may share a cache
                owned.cache.informer.add_index(_INDEX, _index_values)

    def __iter__(self) -> Iterator[GroupVersionKind]:
        return (owned.cache.kind for owned in self._kinds.values())

    def __getitem__(self, kind: tuple[str, str]) -> OwnedKind:
        try:
            return self._kinds[kind]
        except KeyError:
            raise ValueError(f"{self._reconciler} does not own {' '.join(kind)}: add it to owns") from None

    @property
    def owner_selector(self) -> LabelSelector:
        """The label selector of the cache of the reconciled kind."""
        return self._owners.label_selector

    def observe_owner(self, event: Event) -> None:
        """Note that an owner has left the cache. Its event queues a reconcile, which calls `begin_reconcile`."""
        if event.new is None and not self.owner_selector.empty:
            self._departed.add(event.object.key)

    def begin_reconcile(self, owner: ObjectKey) -> None:
        """Forget that `owner` has left the cache earlier. Call this before reading the owner from the cache."""
        self._departed.discard(owner)

    def has_lost(self, owner: Owner) -> bool:
        """Return whether `owner` has left a cache that selects by label, so that another operator may have it now.

        The owner stays lost until its next reconcile, even if it has come back meanwhile. An owner that is being
        deleted never counts as lost, because its cleanup has to finish.
        """
        if self.owner_selector.empty or owner.is_deleted:
            return False
        key = owner.obj.key
        return key in self._departed or not (self._owners.has(key) and self.owner_selector.matches(owner.obj.labels))

    def is_loading(self) -> bool:
        """Return whether any cache is still loading children. A cache whose sync has failed does not count."""
        statuses = [owned.cache.informer.status() for owned in self._kinds.values()]
        return any(not status.synced and not status.last_error for status in statuses)

    def stored(self, owner: Owner, kind: tuple[str, str] | None = None, *, may_miss: bool = False) -> list[Stored]:
        """Return the cached objects that may be children of `owner`.

        A Namespace among our children may hold a kept child that is not ours, because it belongs to another reconciler
        of the same owner, or because the operator no longer trusts that namespace. Deleting the Namespace would delete
        the kept child. So that the Namespace is kept too, the result for all kinds includes such objects.

        :param kind: return only objects of this kind; None for all kinds in `owns`
        :param may_miss: skip the namespaces whose cache has not synced, even if `owner` is being deleted
        """
        # `Cache.by_index` skips namespaces whose cache has not synced yet, so it can miss children. Normally that is
        # fine, because a missed child triggers another reconcile when it arrives in the cache. But an owner that is
        # being deleted may be gone before that reconcile, and so may a Namespace that we prune.
        kinds = self._kinds.values() if kind is None else [self[kind]]
        needs_all = owner.is_deleted and not may_miss
        found = _by_uid(owner, kinds, needs_all=needs_all)
        if kind is None and _NAMESPACE in self._kinds:
            ours = {child.obj.name for child in found.values() if child.obj.kind == _NAMESPACE[1]}
            for each in dict.fromkeys([self, *self._siblings]) if ours else ():
                served = [owned for owned in each._kinds.values() if not owned.cache.is_absent()]
                inside = _by_uid(owner, served, needs_all=needs_all if each is self else not may_miss, within=ours)
                for uid, child in inside.items():
                    if child.retention is Retention.KEEP:
                        found.setdefault(uid, child)
        return [*found.values()]

    def left_behind(self) -> dict[str, list[ObjectKey]]:
        """Return, by kind, the former owner of each child that has the label `tracking.LEFT_BEHIND`. Thread-safe."""

        def former_owners(owned: OwnedKind) -> Iterator[ObjectKey]:
            for child in owned.cache.by_index(_INDEX, _LEFT_BEHIND):
                owner = tracking.owner_key(child) or child.key
                is_ours = child.labels.get(tracking.CONTROLLER) == self._reconciler
                if is_ours and owned.trusts(child.namespace, owner=owner):
                    yield owner

        return {kind[1]: [*former_owners(owned)] for kind, owned in self._kinds.items()}

    def write_quietly(
        self, owner: Object, kind: GroupVersionKind, key: ObjectKey, version: str, send: Callable[[], Object]
    ) -> Object:
        """Write a child, and keep the resulting watch event from queuing `owner`. See `OwnVersions.write`."""
        written = self._own_versions[kind].write(key, version, send)
        if written.resource_version != version and any(each.uid != owner.uid for each in written.owner_references):
            # Dropping the watch event also hides this write from the child's other owners, so queue them here.
            for other in set(self._owner_keys(kind, written)) - {owner.key}:
                self._enqueue(other)
        return written

    def _watch(self, child: Owns) -> Watch:
        selectors = [
            "" if self._adopt else f"{tracking.CONTROLLER}={self._reconciler}",
            str(child.label_selector or ""),
        ]
        options: dict[str, Any] = child.keywords() | {
            "label_selector": ",".join(filter(None, selectors)) or None,
            "managed_fields": True,
        }
        predicates = [any_of(pause_changed, keep_changed, all_of(*child.predicates))] if child.predicates else []
        kind = kind_of(child.kind)
        is_foreign = partial(_is_foreign, self._own_versions[kind])
        return Watch(child.kind, partial(self._owner_keys, kind), [is_foreign, *predicates], **options)

    def _enqueue_owners(self, kind: GroupVersionKind, child: Object) -> None:
        for key in self._owner_keys(kind, child):
            self._enqueue(key)

    def _owner_keys(self, kind: GroupVersionKind, child: Object) -> list[ObjectKey]:
        keys = [key] if (key := tracking.owner_key(child)) else []
        if child.annotations.get(tracking.CONTROLLER, self._reconciler) != self._reconciler:
            return []
        for reference in child.owner_references:
            is_reconciled = (reference.group, reference.kind) == (self._owners.kind.group, self._owners.kind.kind)
            if is_reconciled and not any(key.name == reference.name for key in keys):
                # An owner reference does not say whether the owner is namespaced or cluster-scoped. So try the owner's
                # name both with and without a namespace.
                keys += filter(self._owners.has, {ObjectKey(space, reference.name) for space in (child.namespace, "")})
        return [key for key in keys if self._kinds[kind].trusts(child.namespace, owner=key)]


def _by_uid(
    owner: Owner, kinds: Iterable[OwnedKind], *, needs_all: bool, within: Set[str] | None = None
) -> dict[str, Stored]:
    """Return the results of `OwnedKind.candidates` by uid, because a kind may be cached in two API versions."""
    found: dict[str, Stored] = {}
    for owned in kinds:
        for child in owned.candidates(owner.obj, needs_all=needs_all, within=within):
            found.setdefault(child.uid, Stored(child, owned.owns))
    return found


def _is_foreign(versions: OwnVersions, event: Event) -> bool:
    """Return False for an event that comes from our own `OwnedKinds.write_quietly`, so that the event is dropped."""
    return event.new is None or not versions.absorb(event.old, event.new)


def _index_values(child: Object) -> list[str]:
    """Return the values under which a child is indexed.

    If the tracking annotations name an owner, the child is indexed under that owner's key. The child is also indexed
    under the uid in each owner reference, unless that uid is the same as the owner's uid in the annotations. A
    child with the label `tracking.LEFT_BEHIND` is also indexed under `_LEFT_BEHIND`.
    """
    key = tracking.owner_key(child)
    uids = [reference.uid for reference in child.owner_references]
    values = uids if key is None else [str(key), *(u for u in uids if u != child.annotations.get(tracking.OWNER_UID))]
    return [*values, _LEFT_BEHIND] if tracking.LEFT_BEHIND in child.labels else values
