"""A paused job keeps its workers, says so, and goes on when it is released."""

from pysedna.sedna.edge import Key
from pysedna.sedna.edge.reports import _ROUND
from pysedna.sedna.jobs import joint_inference, model
from pysedna.testing import reconcile_once
from tests.sedna.jobs import make
from tests.sedna.jobs.federated_scene import NAMES, FederatedScene
from tests.sedna.jobs.learning_scene import NewScene
from tests.sedna.jobs.world import FL, JI, MODEL, POD, SEDNA

PAUSE, RELEASE = ({"metadata": {"annotations": {"pysedna.io/paused": value}}} for value in ("true", None))


def test_a_paused_job_neither_replaces_a_worker_nor_applies_an_edit(running: FederatedScene) -> None:
    running.cluster.patch(FL, "defects", PAUSE)
    running.edit("64")
    running.cluster.delete(POD, NAMES[0], grace=0)
    running.settle()
    assert sorted(running.pods()) == NAMES[1:]
    assert (running.status()["reason"], running.status()["observedGeneration"]) == ("Paused", 1)
    assert running.condition("Training")["status"] == "Unknown"
    running.cluster.patch(FL, "defects", RELEASE)
    running.settle()
    assert running.status()["observedGeneration"] == 2
    assert "Paused" not in str(running.status())


def test_a_paused_job_keeps_the_rounds_that_were_reported(running: FederatedScene) -> None:
    type, reason = _ROUND
    rounds = [{"type": type, "status": "True", "reason": reason, "message": f"Round {number}"} for number in (1, 2)]
    running.cluster.patch(FL, "defects", {"status": {"conditions": rounds}}, subresource="status")
    running.cluster.patch(FL, "defects", PAUSE)
    running.settle()
    assert running.status()["conditions"][1:3] == rounds  # after Ready


def test_a_paused_service_does_not_claim_to_run(scene: FederatedScene) -> None:
    metadata = {"name": "a", "namespace": "ns"}
    scene.cluster.create({"apiVersion": JI[0], "kind": JI[1], "metadata": metadata, "spec": make.spec_of(JI[1])})
    for patch, expected in ((PAUSE, "Unknown"), (RELEASE, "False")):
        scene.cluster.patch(JI, "a", patch)
        reconcile_once(joint_inference.setup, scene.cluster.api, "ns/a", name="jointinferenceservice")
        conditions = scene.cluster.all(JI)[0]["status"]["conditions"]
        assert {each["type"]: each["status"] for each in conditions}["Running"] == expected
    assert "Paused" not in str(conditions)


def test_a_paused_model_is_not_reported_as_usable(running: FederatedScene) -> None:
    name = running.cluster.all(MODEL)[0]["metadata"]["name"]
    for patch, reason in ((PAUSE, "Paused"), (RELEASE, "Usable")):
        running.cluster.patch(MODEL, name, patch)
        reconcile_once(model.setup, running.cluster.api, f"ns/{name}")
        assert running.cluster.all(MODEL)[0]["status"]["conditions"][0]["reason"] == reason


def test_a_new_manager_tells_the_nodes_about_a_paused_learning_job(learning_scene: NewScene) -> None:
    scene = learning_scene()
    scene.references()
    scene.create()
    scene.pass_time(30)
    scene.cluster.patch(scene.kind, "a", PAUSE)
    scene.restart_manager()
    scene.samples(1000)
    scene.pass_time(300)
    assert (scene.state(), scene.reason(), [*scene.pods()]) == ("Train/Ready", "Paused", ["a-inference-0"])
    assert any(scene.claims.delivered_since(node, Key("incrementallearningjob", "ns", "a")) for node in scene.nodes)
    scene.cluster.patch(scene.kind, "a", RELEASE)
    scene.until(lambda: scene.state() == "Train/Running")


def test_a_paused_learning_job_records_a_result_after_a_restart_but_starts_no_stage(learning_scene: NewScene) -> None:
    scene, kind = learning_scene(), (SEDNA, "IncrementalLearningJob")
    scene.references()
    scene.create()
    scene.samples(1000)
    scene.until(lambda: scene.state() == "Train/Running")
    scene.cluster.patch(kind, "a", PAUSE)
    pods = set(scene.pods())
    scene.restart_manager()
    scene.pass_time(300)
    assert (scene.state(), scene.reason(), set(scene.pods())) == ("Train/Completed", "Paused", pods)
    scene.cluster.patch(kind, "a", RELEASE)
    scene.until(lambda: scene.state() == "Eval/Running")
    assert not [condition for condition in scene.conditions() if condition["type"] == "Failed"]
    assert "Paused" not in str(scene.conditions())
