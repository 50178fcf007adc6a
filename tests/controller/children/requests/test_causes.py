"""`Ready` says why a workload stays unready, and what that costs."""

import time
from collections.abc import Iterator
from typing import Any

import pytest

from informers import ForbiddenError, Object, Timeout
from pysedna.controller import Manager, Result, owner_reference, rfc3339
from pysedna.testing import FakeClient
from tests.controller.children.apps import (
    APP,
    DAEMON_SET,
    DEPLOYMENT,
    JOB,
    POD,
    SECRET,
    STATEFUL_SET,
    App,
    Json,
    child,
    condition,
    definition,
    job,
    naming,
    new_kind,
    pod_spec,
    workload,
)
from tests.controller.children.program import Programs
from tests.support.managers import RunManager
from tests.support.waiting import eventually

OOM = {"terminated": {"exitCode": 137, "reason": "OOMKilled", "message": "the end of the log"}}
CRASH = "container main is in CrashLoopBackOff: exited with code 137 (OOMKilled)"
RUNNING = {"running": {"startedAt": rfc3339(time.time() + 86400)}}  # recent, however long the tests take


def container(state: Json, field: str = "containerStatuses", **fields: Any) -> Json:
    status = {"name": "main", "image": "web:1", "imageID": "", "ready": False, "restartCount": 0, "state": state}
    return {"phase": "Pending", "conditions": None, "containerStatuses": None, field: [status | fields]}


def waiting(reason: str, message: str = "") -> Json:
    return {"waiting": {"reason": reason, "message": message}}


CRASHING = container(waiting("CrashLoopBackOff", "back-off 10s"), lastState=OOM, restartCount=1)
UNBOUND = {"type": "PodScheduled", "status": "False", "message": "pod has unbound immediate PersistentVolumeClaims"}
# For each cause, the states that a pod goes through while it has it.
CAUSES = {
    f"pod p: {CRASH}": [
        CRASHING,
        container(RUNNING, lastState=OOM, restartCount=2),
        container(OOM, restartCount=2),
        container(waiting("RunContainerError", "invalid PASSWORD=swordfish"), lastState=OOM, restartCount=3),
    ],
    "pod p: container main cannot pull the image web:1": [
        container(waiting("ErrImagePull", "dial tcp 10.0.0.1:4711")),
        container(waiting("ImagePullBackOff", "Back-off pulling image")),
    ],
    'pod p: container main is in CreateContainerConfigError: secret "db" not found': [
        container(waiting("CreateContainerConfigError", 'secret "db" not found'), lastState=last) for last in ({}, OOM)
    ],
    "pod p: container main is in CreateContainerError": [container(waiting("CreateContainerError", "A=swordfish"))],
    "pod p: init container setup exited with code 137 (OOMKilled)": [
        container(OOM, "initContainerStatuses", name="setup")
    ],
    f"pod p cannot be scheduled: {UNBOUND['message']}": [{"phase": "Pending", "conditions": [UNBOUND]}],
    "pod p: container main is running, but not ready": [
        container(RUNNING),
        container({"running": {"startedAt": rfc3339(0)}}, lastState=OOM, restartCount=1),
    ],
    "pod p has not started": [container(waiting("ContainerCreating"))],
}


class Operator(Programs):
    """Its object has one workload, whose pods the test writes."""

    def __init__(self) -> None:
        super().__init__(FakeClient(kinds=[definition()]))
        self.app = App(self.client)

    def own(self, manifest: Json, *others: Json) -> Object:
        kind = manifest["apiVersion"], manifest["kind"]
        self.start(APP, naming([manifest, *others]), owns=[kind, SECRET])
        self.settle()
        self.workload: Object = self.app.get(kind)
        return self.workload

    def add_pod(self, status: Json, name: str = "p", revision: str = "new", owner: Json | None = None) -> None:
        labels = {**self.workload["spec"]["selector"]["matchLabels"], "pod-template-hash": revision}
        reference = {**owner_reference(self.workload), "controller": True, **(owner or {})}
        metadata = {"name": name, "namespace": "default", "labels": labels, "ownerReferences": [reference]}
        spec = pod_spec() | {"initContainers": [{"name": "setup", "image": "setup:1"}]}
        self.client.resource(POD).create({"metadata": metadata, "spec": spec})
        self.set_pod(status, name)

    def set_pod(self, status: Json, name: str = "p") -> None:
        self.client.resource(POD).patch(f"default/{name}", {"status": status}, subresource="status")

    def set_status(self, **status: Any) -> None:
        self.app.edit((self.workload.api_version, self.workload.kind), {"status": status}, subresource="status")

    def add_event(self, about: Object, reason: str, message: str) -> None:
        event = {"involvedObject": {"uid": about.uid, "namespace": "default"}, "reason": reason, "message": message}
        self.client.resource("v1", "Event").create({"metadata": {"name": "e", "namespace": "default"}, **event})

    def cause(self, after: float = 300) -> str:
        self.settle(after)
        return str(condition(self.app.get())["message"].partition("; cause: ")[2])

    def searches(self) -> int:
        return sum(str(action).startswith("list Pod") for action in self.client.actions)


@pytest.fixture
def operator() -> Iterator[Operator]:
    with Operator() as operator:
        yield operator


@pytest.mark.parametrize("cause", CAUSES)
def test_a_cause_is_written_once_whatever_states_its_pod_goes_through(operator: Operator, cause: str) -> None:
    operator.own(workload(STATEFUL_SET))
    operator.add_pod({})
    versions = set()
    for status in CAUSES[cause]:
        operator.set_pod(status)
        assert operator.cause() == cause
        versions.add(operator.app.get().resource_version)
    assert len(versions) == 1


def test_a_rollout_that_makes_progress_costs_no_request_and_leaves_no_timer(operator: Operator) -> None:
    operator.own(workload(STATEFUL_SET, replicas=5))
    operator.client.clear_actions()  # the creation has looked for pods to adopt
    for count in range(1, 6):
        operator.settle(10)
        operator.set_status(observedGeneration=1, replicas=count, readyReplicas=count, updatedReplicas=count)
        operator.settle()
    assert condition(operator.app.get())["status"] == "True"
    assert (operator.settle(1000), operator.searches()) == (0, 0)


def test_the_search_is_repeated_with_a_growing_delay_even_if_a_later_requeue_is_pending(operator: Operator) -> None:
    apply = naming([workload()])
    operator.start(APP, lambda *args: apply(*args) or Result(requeue_after=9000), owns=[DEPLOYMENT])
    operator.settle()
    assert [seconds for seconds in range(15, 1100, 15) if operator.settle(15)] == [15, 30, 60, 120, 240, 480, 780, 1080]
    assert operator.searches() == 8


def test_only_own_pods_count_and_those_of_the_new_revision_come_first(operator: Operator) -> None:
    operator.own(workload())
    message = 'ReplicaSet "a-5f7c" is progressing.'
    operator.set_status(conditions=[{"type": "Progressing", "status": "True", "message": message}])
    operator.add_pod(CRASHING, "foreign", "5f7c", {"kind": "ReplicaSet", "name": "b-5f7c"})
    assert operator.cause() == ""
    operator.add_pod(CRASHING, "z-old", "9b2d", {"kind": "ReplicaSet", "name": "a-9b2d"})
    assert operator.cause() == f"pod z-old: {CRASH}"
    operator.add_pod({"phase": "Failed", "reason": "Evicted"}, "evicted", "5f7c")
    operator.add_pod(container(RUNNING), "new", "5f7c", {"kind": "ReplicaSet", "name": "a-5f7c"})
    assert operator.cause() == "pod new: container main is running, but not ready"


def test_a_job_is_not_searched_while_it_runs_and_only_once_after_it_has_failed(operator: Operator) -> None:
    operator.own(job())
    operator.set_status(active=1, ready=1)
    assert (operator.cause(0), operator.cause(), operator.searches()) == ("", "", 0)
    operator.add_pod(container(OOM) | {"phase": "Failed"})
    operator.set_status(active=0, ready=0, conditions=[{"type": "Failed", "status": "True"}])
    operator.settle()
    for _ in range(2):
        assert operator.cause() == "pod p failed: container main exited with code 137 (OOMKilled)"
    assert operator.searches() == 1


def test_events_explain_a_pod_that_cannot_be_created_or_mounted_but_reveal_no_secret(operator: Operator) -> None:
    stored = operator.own(workload(DAEMON_SET), child(SECRET, stringData={"password": "swordfish"}))
    operator.add_event(stored, "FailedCreate", 'Error creating: pods "a-x7k2p" is forbidden: swordfish is too weak')
    cause = operator.cause()
    assert cause.startswith("a pod cannot be created: ")
    assert cause.endswith(" is too weak")
    assert "swordfish" not in cause
    assert "x7k2p" not in cause
    operator.client.resource("v1", "Event").delete("default/e")
    operator.add_pod(container(waiting("ContainerCreating")))
    operator.add_event(operator.app.get(POD, "p"), "FailedMount", 'secret "tls" not found')
    assert operator.cause() == 'pod p has not started: secret "tls" not found'


def test_a_cause_survives_a_restart_but_not_a_new_spec(operator: Operator) -> None:
    operator.own(workload(STATEFUL_SET))
    operator.add_pod(CRASHING)
    assert operator.cause()
    operator.client.clear_actions()
    with Programs(operator.client) as restarted:
        restarted.start(APP, naming([workload(STATEFUL_SET)]), owns=[STATEFUL_SET])
        restarted.settle()
    assert not operator.client.writes
    operator.app.edit(STATEFUL_SET, {"spec": {"minReadySeconds": 1}})
    assert operator.cause(0) == ""


@pytest.mark.parametrize(("error", "cause"), [(ForbiddenError, ""), (Timeout, f"pod p: {CRASH}")])
def test_a_refused_search_quietly_drops_the_cause_and_a_failed_one_keeps_it(
    operator: Operator, error: type[Exception], cause: str, caplog: pytest.LogCaptureFixture
) -> None:
    operator.own(workload(STATEFUL_SET))
    operator.add_pod(CRASHING)
    assert operator.cause()
    operator.client.fail_next("list", "Pod", error("no"))
    assert operator.cause() == cause
    assert condition(operator.app.get())["reason"] == "ChildNotReady"
    assert not [record for record in caplog.records if record.levelname in ("WARNING", "ERROR")]


@pytest.mark.kube
def test_the_causes_are_found_on_a_real_control_plane(
    control_plane: Any, run: RunManager, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("_FIRST_SECONDS", "_LONGEST_SECONDS"):
        monkeypatch.setattr(f"pysedna.controller.children.requests.causes.{name}", 0.2)
    client, kind = control_plane.client, new_kind()
    namespace = client.resource("v1", "Namespace").create({"metadata": {"generateName": "causes-"}}).name
    crd = definition(kind)
    control_plane.install_crds([crd])
    app, children = App(client, namespace, kind), [workload()]
    manager = Manager(client, name="causes", http=None, namespaces=[namespace])
    manager.reconciler(kind, naming(children), owns=[DEPLOYMENT, JOB], add_on=False)
    running = run(manager)

    def has_message(text: str) -> bool:
        return text in (condition(app.get()) or {}).get("message", "")

    eventually(lambda: client.resource(POD).list(namespace=namespace).items)
    (pod,) = client.resource(POD).list(namespace=namespace)
    client.resource(POD).patch(pod.key, {"status": CRASHING}, subresource="status")
    eventually(lambda: has_message(f"0 of 1 replicas are available; cause: pod {pod.name}: {CRASH}"))

    def next_pod(*known: Object) -> Object:
        pods, keys = client.resource(POD), {each.key for each in known}
        return eventually(lambda: [each for each in pods.list(namespace=namespace) if each.key not in keys])[0]

    children[:] = [workload(container={"image": "web:2"})]
    app.edit(kind, {"spec": {"rolls": True}})
    updated = next_pod(pod)
    eventually(lambda: has_message(f"cause: pod {updated.name}"))
    # The newest pod now has the old revision, but the cause still comes from the revision that is being rolled out.
    eventually(lambda: rfc3339(time.time()) > str(updated.creation_timestamp))
    client.resource(POD).delete(pod.key)
    for each in (next_pod(pod, updated), updated):
        client.resource(POD).patch(each.key, {"status": CRASHING}, subresource="status")
    eventually(lambda: has_message(f"cause: pod {updated.name}: {CRASH}"))
    children[:] = [
        child(JOB, spec={"template": {"spec": pod_spec() | {"restartPolicy": "Never", "priorityClassName": "gone"}}})
    ]
    app.edit(kind, {"spec": {"job": True}})
    eventually(lambda: has_message("cause: a pod cannot be created: no PriorityClass with name gone was found"))
    running.request_stop()
    running.wait()
    client.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition").delete(crd["metadata"]["name"])
    client.resource("v1", "Namespace").delete(namespace)
