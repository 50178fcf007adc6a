"""A cleanup waits for the Pods and custom objects that `finalize` creates, as it does for Jobs."""

import pytest

from pysedna.controller import Owns
from pysedna.testing import FakeClient, LocalCluster, assert_converges, running_manager
from tests.controller.children.apps import (
    APP,
    DEPLOYMENT,
    MAP,
    POD,
    App,
    child,
    condition,
    definition,
    naming,
    pod_spec,
    workload,
)
from tests.controller.children.program import Programs

BACKUP, SNAPSHOT = ("example.com/v1", "Backup"), ("snapshot.storage.k8s.io/v1", "VolumeSnapshot")
RECORD = ("example.com/v1", "Record")  # a kind without the status subresource


def ready(value):
    return {"conditions": [{"type": "Ready", "status": str(value)}]}


def pod(restart_policy):
    return child(POD, spec=pod_spec() | {"restartPolicy": restart_policy})


def kind_of(manifest):
    return manifest["apiVersion"], manifest["kind"]


RUNNING = {"phase": "Running"} | ready(True)
# A task, a status with which it is unfinished, and a status with which it has finished.
TASKS = {
    "a Pod": (pod("Never"), RUNNING, {"phase": "Succeeded"}),
    "a Pod that always restarts": (pod("Always"), {"phase": "Pending"}, RUNNING),
    "a custom object": (child(BACKUP), ready(False), ready(True)),
    "a custom object with a phase": (child(BACKUP), {"phase": "running"}, {"phase": "completed"}),
    "a VolumeSnapshot": (child(SNAPSHOT), {"readyToUse": False}, {"readyToUse": True}),
}
each_task = pytest.mark.parametrize(("task", "unfinished", "finished"), TASKS.values(), ids=TASKS)


@pytest.fixture
def programs():
    snapshots = definition(SNAPSHOT)
    snapshots["metadata"]["annotations"] = {"api-approved.kubernetes.io": "unapproved"}
    kinds = [definition(), definition(BACKUP), definition(RECORD, subresource=False), snapshots]
    with Programs(FakeClient(kinds=kinds)) as programs:
        yield programs


def delete(programs):
    programs.settle()
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)


def set_status(programs, app, task, status):
    app.edit(kind_of(task), {"status": status}, subresource="status")
    programs.settle(1)


@each_task
def test_the_code_after_a_task_runs_before_the_object_is_deleted(programs, task, unfinished, finished):
    def finalize(obj, context):
        if context.apply_children([task]).ready:
            discarded.append("bucket")

    app, discarded = App(programs.client), []
    programs.start(APP, naming([child(MAP)]), finalize=finalize, owns=[MAP, kind_of(task)])
    delete(programs)
    set_status(programs, app, task, unfinished)
    assert f"{task['kind']} default/a is not ready" in condition(app.get())["message"]
    assert not discarded

    set_status(programs, app, task, finished)
    assert (app.get(), discarded) == (None, ["bucket"])


@each_task
@pytest.mark.parametrize("metadata_only", [False, True])
def test_a_task_that_finalize_passes_only_once_is_awaited(programs, task, unfinished, finished, metadata_only):
    def finalize(obj, context):
        if not context.children(kind_of(task)):
            context.apply_children([task])

    app = App(programs.client)
    programs.start(APP, naming([]), finalize=finalize, owns=[Owns(kind_of(task), metadata_only=metadata_only)])
    delete(programs)
    app.edit(APP, {"metadata": {"labels": {"cause": "another-call"}}})
    programs.settle(1)
    set_status(programs, app, task, unfinished)
    assert app.get()

    set_status(programs, app, task, finished)
    assert app.get() is None


@each_task
def test_the_task_of_an_earlier_opt_out_runs_again(programs, task, unfinished, finished):
    app, options = App(programs.client), {"finalize": naming([task]), "manages": lambda obj: not obj.get("spec")}
    programs.start(APP, lambda *_: None, owns=[kind_of(task)], **options)
    programs.settle()
    app.edit(APP, {"spec": {"optOut": True}})
    programs.settle(1)
    earlier = app.edit(kind_of(task), {"status": finished}, subresource="status")
    app.edit(APP, {"spec": None})

    delete(programs)
    assert app.get()
    assert app.get(kind_of(task)).uid != earlier.uid


def test_the_kept_backup_of_an_earlier_owner_neither_counts_nor_is_deleted(programs):
    app = App(programs.client)
    programs.start(APP, naming([]), finalize=naming([child(BACKUP)]), owns=[Owns(BACKUP, keep=True)])
    delete(programs)
    set_status(programs, app, child(BACKUP), ready(True))
    earlier, app = app.get(BACKUP), App(programs.client)

    delete(programs)
    assert "Backup default/a is left from an earlier cleanup" in condition(app.get())["message"]
    assert app.get(BACKUP).uid == earlier.uid


@pytest.mark.parametrize(
    ("of_reconcile", "of_finalize"),
    [
        pytest.param([child(BACKUP), pod("Never")], [child(BACKUP), pod("Never")], id="children of reconcile"),
        pytest.param([], [workload()], id="a Deployment with a maintenance page"),
        pytest.param([], [child(RECORD)], id="a custom kind without the status subresource"),
    ],
)
def test_other_children_hold_no_deletion(programs, of_reconcile, of_finalize):
    app = App(programs.client)
    programs.start(APP, naming(of_reconcile), finalize=naming(of_finalize), owns=[BACKUP, POD, DEPLOYMENT, RECORD])
    delete(programs)
    assert app.get() is None


def test_a_child_of_reconcile_without_a_status_does_not_skip_the_code_after_a_task(programs):
    def finalize(obj, context):
        if context.apply_children([child(BACKUP), pod("Never")]).ready:
            discarded.append("bucket")

    app, discarded = App(programs.client), []
    programs.start(APP, naming([child(BACKUP)]), finalize=finalize, owns=[BACKUP, POD])
    delete(programs)
    set_status(programs, app, pod("Never"), {"phase": "Succeeded"})
    assert (app.get(), discarded) == (None, ["bucket"])


def test_a_task_without_the_annotation_of_its_cleanup_holds_no_deletion(programs):
    """Earlier versions have annotated only Jobs, and their cleanups must still end after an upgrade."""
    app = App(programs.client)
    programs.start(APP, naming([]), finalize=naming([child(BACKUP)]), owns=[BACKUP])
    delete(programs)
    app.edit(BACKUP, {"metadata": {"annotations": {"pysedna.io/created-by-finalize": None}}})
    programs.settle(1)
    assert app.get() is None


def test_an_event_of_an_add_on_names_the_task_that_holds_the_deletion(programs):
    App(programs.client)
    programs.start(APP, naming([]), finalize=naming([child(BACKUP)]), owns=[BACKUP], add_on=True)
    delete(programs)
    assert "Backup default/a is not ready: it has no status yet" in programs.recorder.events[-1].message


def test_the_pod_of_a_task_does_not_inherit_the_annotation_of_the_cleanup(programs):
    def run_backup(backup, context):
        context.apply_children([pod("Never") | {"metadata": {"annotations": backup["metadata"]["annotations"]}}])

    app = App(programs.client)
    programs.start(APP, naming([]), finalize=naming([child(BACKUP)]), owns=[BACKUP])
    programs.start(BACKUP, run_backup, owns=[POD])
    delete(programs)
    assert "pysedna.io/created-by-finalize" not in app.get(POD).annotations


EXAMPLE = child(APP) | {"metadata": {"namespace": "default", "name": "a"}}


def cleaning_up_with(task):
    return lambda manager: manager.reconciler(
        APP, naming([]), finalize=naming([task]), owns=[kind_of(task)], add_on=False
    )


def test_the_pod_of_a_cleanup_succeeds_on_simulated_nodes():
    setup = cleaning_up_with(pod("Never"))
    assert_converges(setup, EXAMPLE, replay="life")
    with LocalCluster() as cluster:
        cluster.install_crds([definition()])
        with running_manager(setup, cluster.client):
            apps = cluster.client.resource(APP)
            apps.create(EXAMPLE)
            apps.wait_until("default/a", lambda app: app.finalizers, timeout=60)
            apps.delete("default/a")
            assert apps.wait_until("default/a", lambda app: app is None, timeout=60) is None


def test_the_check_names_the_task_that_nothing_in_the_simulation_finishes():
    with pytest.raises(AssertionError, match=r"Backup default/a is not ready: it has no status yet.*pass others="):
        assert_converges(cleaning_up_with(child(BACKUP)), EXAMPLE, kinds=[definition(), definition(BACKUP)])
