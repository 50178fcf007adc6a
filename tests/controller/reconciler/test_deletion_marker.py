"""The deletion marker tells an operator that was down whether to delete the children outside the owner's namespace."""

from collections.abc import Iterator
from typing import Any

import pytest

from informers import ForbiddenError, ServiceUnavailableError
from informers.kinds import NAMESPACE
from pysedna.controller.children.model.tracking import LEFT_BEHIND
from pysedna.testing import FakeClient, reconcile_once
from pysedna.testing.apiserver.garbage.collector import GarbageCollector
from pysedna.testing.apiserver.garbage.object_graph import ObjectGraph
from pysedna.testing.fake.client import backend_of
from tests.controller.children.apps import APP, MAP, STATEFUL_SET, App, child, condition, definition, naming, workload
from tests.controller.children.markers import MARKER
from tests.controller.children.program import Programs
from workqueue.testing import FakeClock

ROLE = ("rbac.authorization.k8s.io/v1", "ClusterRole")
RECONCILE = naming([child(ROLE)])
HINT = "generate and apply the operator's manifests again"


class Scene(Programs):
    """An App that has a ClusterRole as its only child, in a fake cluster with a garbage collector."""

    def __init__(self) -> None:
        self.server_clock = FakeClock()
        super().__init__(FakeClient(child(NAMESPACE, "shop"), kinds=[definition()], now=self.server_clock.now))
        server = backend_of(self.client)
        graph = ObjectGraph(server.registry)
        server.listeners.append(graph.on_commit)
        self.collector = GarbageCollector(self.client, graph)
        self.app = App(self.client, "shop")

    def reconcile(self) -> None:
        self.app.reconcile(RECONCILE, ROLE, name="apps")

    def delete(self, how: Any) -> None:
        """Delete the App with the policy `how`, or delete its "Namespace". Kubernetes then does its part."""
        if how == "Namespace":
            self.client.resource(NAMESPACE).delete("shop")
            self.server_clock.advance(5)  # the namespace controller waits that long
            for kind in (MARKER, APP):
                self.client.resource(kind).delete_collection(namespace="shop")
        else:
            self.client.resource(APP).delete(self.app.key, propagation=how)
        self.collector.step()
        self.server_clock.advance(1)

    def ending(self) -> str:
        """Check that the App and its marker are gone, and return what has become of the child."""
        self.collector.step()
        assert (self.client.stored(*APP), self.client.stored(*MARKER)) == ((), ())
        roles = self.client.stored(*ROLE)
        return "deleted" if not roles else "left behind" if LEFT_BEHIND in roles[0].labels else "orphaned"


@pytest.fixture
def scene() -> Iterator[Scene]:
    with Scene() as made:
        yield made


@pytest.mark.parametrize("is_up", [True, False], ids=["up", "down"])
@pytest.mark.parametrize(
    ("how", "expected"),
    [("Background", "deleted"), ("Foreground", "deleted"), ("Namespace", "deleted"), ("Orphan", "orphaned")],
)
def test_a_deletion_ends_alike_whether_the_operator_is_up_or_down(
    scene: Scene, how: str, expected: str, is_up: bool
) -> None:
    scene.reconcile()
    if is_up:
        scene.start(APP, RECONCILE, owns=[ROLE], name="apps")
    scene.delete(how)
    if not is_up:
        scene.start(APP, RECONCILE, owns=[ROLE], name="apps")
    scene.settle()
    assert scene.ending() == expected


def test_a_namespace_that_takes_an_orphaned_marker_along_costs_no_child(scene: Scene) -> None:
    scene.reconcile()
    scene.delete("Orphan")
    scene.delete("Namespace")
    scene.reconcile()
    assert scene.ending() == "left behind"


def test_no_child_is_created_before_the_marker(scene: Scene) -> None:
    scene.client.fail_next("create", MARKER[1], ServiceUnavailableError("try again"), applied=True)
    scene.start(APP, RECONCILE, owns=[ROLE], name="apps")
    scene.settle()
    assert not scene.client.stored(*ROLE)
    scene.settle(60)
    assert (len(scene.client.stored(*ROLE)), len(scene.client.stored(*MARKER))) == (1, 1)


@pytest.mark.parametrize(("is_up", "expected"), [(True, "deleted"), (False, "left behind")], ids=["up", "down"])
def test_an_operator_that_may_not_create_markers_says_so_once_and_relies_on_its_watch(
    scene: Scene, caplog: pytest.LogCaptureFixture, is_up: bool, expected: str
) -> None:
    scene.client.fail_next("*", MARKER[1], ForbiddenError("no role"), times=100)
    scene.start(APP, RECONCILE, owns=[ROLE], name="apps")
    scene.settle()
    scene.app.edit(APP, {"spec": {"edited": True}})
    scene.settle()
    assert (condition(scene.app.get())["status"], caplog.text.count(HINT)) == ("True", 1)
    scene.delete("Background")
    if is_up:
        scene.settle()
    else:
        scene.reconcile()
    assert scene.ending() == expected
    assert ("ChildrenKept: kept ClusterRole a" in caplog.text) is not is_up


def test_a_rejected_marker_is_tried_again_without_a_restart_or_an_edit(scene: Scene) -> None:
    scene.client.fail_next("create", MARKER[1], ForbiddenError("exceeded quota"), times=3)
    scene.start(APP, RECONCILE, owns=[ROLE], name="apps")
    scene.settle()
    for seconds in (5, 10, 20):
        assert not scene.client.stored(*MARKER)
        scene.settle(seconds)
    assert len(scene.client.stored(*MARKER)) == 1
    scene.delete("Background")
    scene.reconcile()
    assert scene.ending() == "deleted"


@pytest.mark.parametrize(
    ("owner", "is_add_on", "is_controller"),
    [
        pytest.param(child(APP, spec={"selector": {}}), False, True, id="our own kind"),
        pytest.param(child(APP, spec={}), True, True, id="the kind of another operator"),
        pytest.param(child(APP, spec={"selector": {}}), True, False, id="the workload of another operator"),
        pytest.param(workload(), True, True, id="Deployment"),
        pytest.param(workload(STATEFUL_SET), True, False, id="StatefulSet"),
    ],
)
def test_the_owner_controls_its_marker_unless_the_owner_may_have_revisions(owner, is_add_on, is_controller) -> None:
    client, kind = FakeClient(kinds=[definition()]), (owner["apiVersion"], owner["kind"])
    key = client.resource(kind).create(owner | {"metadata": {"name": "a", "namespace": "default"}}).key
    reconcile_once(lambda manager: manager.reconciler(kind, RECONCILE, owns=[ROLE], add_on=is_add_on), client, key)
    [marker] = client.stored(*MARKER)
    assert (marker.controller is not None) is is_controller
    assert marker.labels["velero.io/exclude-from-backup"] == "true"


def test_a_reconciler_that_adopts_revisions_does_not_take_its_marker_for_a_child(scene: Scene) -> None:
    listed = []

    def reconcile(obj, context):
        listed.extend(context.children(MARKER))
        RECONCILE(obj, context)

    for _ in range(2):
        scene.app.reconcile(reconcile, ROLE, MARKER, adopt=True)
    assert (listed, len(scene.client.stored(*MARKER))) == ([], 1)


@pytest.mark.parametrize("kind", [MARKER[1], "Namespace"])
def test_a_forbidden_read_proves_nothing_and_blocks_no_deletion(
    scene: Scene, caplog: pytest.LogCaptureFixture, kind: str
) -> None:
    scene.reconcile()
    scene.delete("Foreground")
    scene.client.fail_next("get", kind, ForbiddenError("no role"), times=100)
    scene.reconcile()
    assert (scene.ending(), HINT in caplog.text) == ("left behind", True)


def test_an_owner_without_outside_children_causes_no_request_for_a_marker(scene: Scene) -> None:
    """The finalizer and the kind ClusterRole in `owns` are no reason for a marker."""
    scene.start(APP, naming([child(MAP)]), owns=[MAP, ROLE], finalize=lambda *_: None)
    scene.client.clear_actions()
    scene.settle()
    assert not scene.app.get().annotations
    scene.delete("Background")
    scene.settle()
    assert not scene.client.stored(*APP)
    assert not {action.kind for action in scene.client.actions} & {MARKER[1], "Namespace"}
