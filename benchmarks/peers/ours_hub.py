"""A hub for `benchmarks/hub.py`. Each order names some members, and each of them gets a copy with the order's value."""

from pysedna import CacheOptions, Cancelled, ClusterUnavailable, Context, InformersError, Manager, ObjectKey, Watch

CONFIG_MAP = ("v1", "ConfigMap")


def reconcile(key: ObjectKey, context: Context) -> None:
    """Write the copies that are missing or outdated."""
    if (order := context.get(CONFIG_MAP, key)) is None:
        return
    target, data, problem = ObjectKey(order["data"]["namespace"], key.name), {"value": order["data"]["value"]}, None
    for name in order["data"]["members"].split():
        try:
            member = context.cluster(ObjectKey("members", name))
            if (copy := member.get(CONFIG_MAP, target)) is None or copy["data"] != data:
                manifest = {"metadata": target._asdict(), "data": data}
                member.client.resource(CONFIG_MAP).apply(manifest, field_manager="hub", force=True)
        except (Cancelled, ClusterUnavailable, InformersError) as error:
            problem = error
    if problem is not None:
        raise problem


def setup(manager: Manager) -> None:
    """Cache the copies in the namespace `watched` of every member."""
    orders = CacheOptions(namespaces="orders")
    controller = manager.controller("orders", CONFIG_MAP, reconcile, cache=orders, workers=4)
    copies = Watch(CONFIG_MAP, lambda copy: [ObjectKey("orders", copy.name)], namespaces="watched")
    manager.clusters(namespaces="members", label_selector="member", watches={controller: [copies]})
