"""The real garbage collector records each kind of deletion in the marker, and the generated roles let us read it."""

from typing import Any

import pytest

from informers import Client, Object
from informers.kinds import NAMESPACE
from pysedna.controller import Context, Manager, rbac_manifests
from pysedna.controller.children.model.tracking import LEFT_BEHIND
from pysedna.testing import ControlPlane
from tests.controller.children.apps import App, Json, child, condition, definition, new_kind, workload
from tests.controller.children.markers import MARKER
from tests.support.managers import RunningManager
from tests.support.waiting import TIMEOUT, eventually

pytestmark = pytest.mark.kube

CLASS = ("scheduling.k8s.io/v1", "PriorityClass")
DELETIONS = ("Background", "Foreground", "Orphan", "Namespace")


def reconcile(obj: Json, context: Context) -> None:
    context.apply_children([child(CLASS, obj["metadata"]["namespace"], value=1)])


def test_a_deletion_ends_alike_whether_the_operator_is_up_or_down(control_plane: ControlPlane) -> None:
    client, kind = control_plane.client, new_kind()
    control_plane.install_crds([definition(kind)])
    control_plane.restart_controllers()  # the garbage collector would take up to 30 s to notice the kind

    def new_app(how: str) -> App:
        namespace = client.resource(NAMESPACE).create({"metadata": {"generateName": f"{how.lower()}-"}})
        return App(client, namespace.name, kind)

    up, down = ({how: new_app(how) for how in DELETIONS} for _ in range(2))
    namespaces = [app.namespace for app in (*up.values(), *down.values())]

    def manager(client: Client) -> Manager:
        made = Manager(client, name="marker", http=None)
        made.reconciler(kind, reconcile, owns=[CLASS], add_on=False)
        return made

    roles = rbac_manifests(manager(client).permissions([definition(kind)]), "default/marker")
    user = control_plane.add_user("marker", rules=[rule for role in roles for rule in role.get("rules", ())])

    def stored(kind: tuple[str, str]) -> list[Object]:
        return [obj for obj in client.resource(kind).list() if (obj.namespace or obj.name) in namespaces]

    def delete(apps: dict[str, App]) -> None:
        how: Any
        for how, app in apps.items():
            if how == "Namespace":
                client.resource(NAMESPACE).delete(app.namespace)
            else:
                client.resource(kind).delete(app.key, propagation=how)

    with Client.from_kubeconfig(user.kubeconfig) as own, RunningManager(manager(own)):
        eventually(lambda: all(condition(app) for app in stored(kind)) and len(stored(CLASS)) == len(namespaces))
        delete(up)
        eventually(lambda: len(stored(kind)) == len(down), "the running operator finalizes the Apps")
    delete(down)
    eventually(
        lambda: all(app.deletion_timestamp and len(app.finalizers) == 1 for app in stored(kind)),
        "only the operator holds the Apps",
    )
    eventually(lambda: not client.resource(MARKER).list(namespace=down["Namespace"].namespace).items)
    with Client.from_kubeconfig(user.kubeconfig) as own, RunningManager(manager(own)):
        eventually(lambda: not stored(kind), "the restarted operator finalizes the Apps")
    left = {each.name: LEFT_BEHIND in each.labels for each in stored(CLASS)}
    assert left == {up["Orphan"].namespace: False, down["Orphan"].namespace: False}
    eventually(lambda: not stored(MARKER), "no marker is left")


@pytest.mark.parametrize("kind", ["StatefulSet", "DaemonSet"])
def test_a_workload_whose_selector_matches_a_marker_does_not_adopt_it(kind: str) -> None:
    with ControlPlane(controllers=[f"{kind.lower()}-controller"]) as plane:
        plane.install_crds([definition()])
        app, workloads = App(plane.client), plane.client.resource("apps/v1", kind)
        app.reconcile(reconcile, CLASS)
        [marker] = plane.client.resource(MARKER).list()
        manifest = workload(("apps/v1", kind), revisionHistoryLimit=0)
        manifest["spec"]["selector"] = {"matchExpressions": [{"key": "canary", "operator": "DoesNotExist"}]}
        workloads.create(manifest | {"metadata": {"name": "a", "namespace": "default"}})
        workloads.wait_until("default/a", lambda found: found["status"].get("observedGeneration"), TIMEOUT)
        assert plane.client.resource(MARKER).get(marker.key).resource_version == marker.resource_version
