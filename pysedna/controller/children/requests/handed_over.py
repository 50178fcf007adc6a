"""Finds *handed over* children: objects that an earlier operator created with a controller reference to the owner.

Such a child lacks our label until a reconcile has written it, so it is not cached unless the reconciler has the option
`adopt`. If `Context.children` omitted the child, a reconcile function that generates names for its children would
create a duplicate. So we send list requests for these children. We stop doing so once a reconcile has written all
desired children of the owner. An add-on does not search at all, because it would find the main controller's children.
"""

from collections.abc import Iterator

from informers import Object
from pysedna.controller.children.model import tracking
from pysedna.controller.children.model.tracking import Relation
from pysedna.controller.children.requests.client import ChildClient
from pysedna.controller.children.rules.retention import Stored
from pysedna.controller.loop.watching.caches import get_live


def find_handed_over(client: ChildClient, kind: tuple[str, str]) -> list[Stored]:
    """Return the uncached children of one kind that an earlier operator created for the owner."""
    engine, memory = client.owner.engine, client.memory
    if engine.adopt or engine.is_add_on or kind in memory.searched_in_vain or _has_applied_all(client):
        return []
    found = [Stored(child, engine.kinds[kind].owns) for child in _search(client, kind)]
    if not found:
        memory.searched_in_vain.add(kind)
    return found


def _has_applied_all(client: ChildClient) -> bool:
    owner, memory = client.owner.latest, client.memory
    if memory.has_applied_all is None:
        # The owner's status does not show whether all children were ever applied. If we have written any child, assume
        # that we have written all of them.
        stored = client.owner.engine.kinds.stored(owner)
        memory.has_applied_all = any(tracking.relation(child.obj, owner) is Relation.OWN for child in stored)
    return memory.has_applied_all


def _search(client: ChildClient, kind: tuple[str, str]) -> Iterator[Object]:
    """Yield the children of one kind that an earlier operator created for the owner.

    The list request asks only for metadata, so the data of unrelated Secrets is never loaded.
    """
    owner, resource = client.owner.latest, client.resource(kind)
    owns, cache = owned = client.owner.engine.kinds[kind]
    if cache.is_absent():
        return
    labels = ",".join(filter(None, [f"!{tracking.CONTROLLER}", str(owns.label_selector or "")]))
    for namespace in _namespaces(client, kind):
        for listed in resource.iterate(
            namespace=namespace or None,
            label_selector=labels,
            field_selector=cache.options.field_selector,
            metadata_only=True,
        ):
            is_candidate = owner.is_referenced_by(listed) and owned.trusts(listed.namespace, owner=owner.obj.key)
            child = get_live(resource, listed.key) if is_candidate else None
            if child is not None and tracking.relation(child, owner) is Relation.HANDED_OVER:
                yield child


def _namespaces(client: ChildClient, kind: tuple[str, str]) -> list[str]:
    """Return the watched namespaces in which a child can refer to the owner. "" stands for the whole cluster."""
    owner, cache = client.owner.obj, client.owner.engine.kinds[kind].cache
    if not client.resource(kind).info().namespaced:
        return [] if owner.namespace else [""]
    if owner.namespace:
        return [owner.namespace] if cache.covers(owner.key) else []
    return [*filter(cache.informer.has_synced, cache.informer.namespaces)] if cache.informer.namespaces else [""]
