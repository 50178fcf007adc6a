"""`WatchedKinds`: finds or creates the informer for each watch of a manager's controllers."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import lru_cache

from informers import Client, Kind, Object, ObjectKey, SharedInformer, SharedInformerFactory, kind_of
from informers.objects import Namespaces
from pysedna.controller.loop.watching.caches import Cache
from pysedna.controller.loop.watching.predicates import owners
from pysedna.controller.loop.watching.references import NamedBy
from pysedna.controller.loop.watching.watches import Owns, Watch, every_object, to_all_keys


class WatchedKinds:
    """Finds or creates informers. Controllers that watch a kind with the same options share one informer.

    The caller must hold the manager's lock.

    :param namespaces: the manager's namespaces, used for a watch that does not specify its own
    """

    def __init__(self, client: Client, informers: SharedInformerFactory, namespaces: Namespaces) -> None:
        self._client, self._informers, self._namespaces = client, informers, namespaces
        self._transforms: list[Callable[[Object], Object]] = []

    def informer(self, watch: Watch) -> SharedInformer:
        """Return the informer for a watch."""
        variant = ""
        if watch.transform is not None:  # use a separate informer, so that other readers get untransformed objects
            if watch.transform not in self._transforms:
                self._transforms.append(watch.transform)
            variant = f"transform {self._transforms.index(watch.transform) + 1}"
        return self._informers.informer(
            watch.kind,
            namespace=self._namespaces if watch.namespaces is None else watch.namespaces,
            label_selector=watch.label_selector,
            field_selector=watch.field_selector,
            metadata_only=watch.metadata_only,
            managed_fields=watch.managed_fields,
            transform=None if watch.transform is None else _KeepingLabels(watch.transform),
            variant=variant,
        )

    def cache(self, watch: Watch) -> Cache:
        """Return the cache for a watch."""
        return Cache(kind_of(watch.kind), watch, self.informer(watch))

    def bind(self, watch: Watch, own: Watch, all_keys: Callable[[], Iterable[ObjectKey]]) -> Watch:
        """Return `watch` with its placeholder map (`every_object` or `named_by`), if any, replaced by a real function.

        :param own: the watch of the kind that the controller reconciles
        :param all_keys: returns the keys that `every_object` stands for
        """
        if watch.map is every_object:
            return to_all_keys(watch, all_keys)
        if not isinstance(watch.map, NamedBy):
            return watch
        via = watch.map.via and self.bind(watch.map.via, own, all_keys)
        referrers, field = via or own, watch.map.field
        if referrers.metadata_only and isinstance(field, str) and not field.removeprefix(".").startswith("metadata."):
            kind = kind_of(referrers.kind).kind
            raise ValueError(f"named_by cannot read {field}, because the cache of {kind} has metadata_only=True")
        model = referrers.kind if isinstance(referrers.kind, type) else Object
        return replace(watch, map=watch.map.bind(self.informer(referrers), model, referrers.map))

    def watch_children(self, child: Owns, owner: Kind) -> Watch:
        """Return the watch of a child kind. Whether the owner is namespaced is looked up at the first event."""
        resource = self._client.resource(owner)
        mapping = lru_cache(lambda: owners(owner, cluster_scoped=not resource.info().namespaced))
        return Watch(child.kind, lambda obj: mapping()(obj), child.predicates, **child.keywords())


@dataclass(frozen=True)
class _KeepingLabels:
    """Calls a transform, and gives the result the labels of the original object.

    A list by label is answered by the cache or by the API server, and both must select the same objects. Instances with
    the same transform are equal, which lets their watches share an informer.
    """

    transform: Callable[[Object], Object]

    def __call__(self, obj: Object) -> Object:
        result = self.transform(obj)
        if not isinstance(result, Object) or result.labels == obj.labels:  # the informer reports a wrong type
            return result
        manifest = result.to_dict()
        manifest["metadata"]["labels"] = obj.labels
        return Object.from_dict(manifest, managed_fields=True, source=result.source)
