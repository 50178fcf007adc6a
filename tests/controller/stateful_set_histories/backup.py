"""Saves the objects of a namespace and restores them into another, as Velero does by default.

Velero creates claims and pods first, and then the other kinds in the alphabetical order of their plurals. So a Database
comes before its StatefulSet. A restored object has no uid, owner references or status, but it keeps its managed fields.
"""

from informers import AlreadyExistsError, Client, NotFoundError, Object
from informers.kinds import POD
from informers.objects.views import Json
from tests.controller.histories.world import Kind
from tests.controller.stateful_set_histories.world import CLAIM, DATABASE, REVISION, STATEFUL_SET, World

_ORDER = (CLAIM, POD, REVISION, DATABASE, STATEFUL_SET)

_BINDINGS = ("nodeName", "priority", "volumeName")  # the fields of pods and claims that the new cluster fills in


def save(world: World) -> dict[Kind, list[Object]]:
    """Return the objects in the current namespace, in the order in which they are restored."""
    with Client.from_kubeconfig(world.kubeconfig, managed_fields=True) as client:
        return {kind: [*client.resource(kind).iterate(namespace=world.namespace)] for kind in _ORDER}


def restore(world: World, kind: Kind, saved: Object) -> None:
    """Create a saved object in the current namespace. An object that exists already is left as it is."""
    resource = world.client.resource(kind)
    try:
        created = resource.create(_manifest(saved, world.namespace))
        resource.patch(created.key, {"metadata": {"managedFields": saved.to_dict()["metadata"]["managedFields"]}})
    except (AlreadyExistsError, NotFoundError) as error:
        world.log("restore", f"skips {saved.kind} {saved.name}: {error}")


def _manifest(saved: Object, namespace: str) -> Json:
    manifest = {name: value for name, value in saved.to_dict().items() if name != "status"}
    manifest["metadata"] = {
        "name": saved.name,
        "namespace": namespace,
        "labels": {**saved.labels, "velero.io/restore-name": "restore"},
        "annotations": {name: value for name, value in saved.annotations.items() if not name.startswith("pv.")},
        "finalizers": [*saved.finalizers],
    }
    if "spec" in manifest:
        manifest["spec"] = {name: value for name, value in manifest["spec"].items() if name not in _BINDINGS}
    return manifest
