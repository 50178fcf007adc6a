"""The steps of the demo that exercise the controllers.

Each step changes something in the cluster, and checks how the controllers react.

The steps use only `informers.Client` and a simulated edge node. They do not call the code of the controllers or of the
embedded cluster, so they work the same on a real cluster. A step returns one line that says what was checked, or raises
StepFailed. Steps wait for events instead of sleeping. Each wait takes at most `Story.timeout` seconds, except that the
wait for the garbage collector may take longer.
"""

import json
from collections import Counter
from collections.abc import Callable, Mapping, Sequence, Set
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from informers import Client, ConflictError, NotFoundError, Object, ObjectKey, Resource
from pysedna.sedna.demo import objects
from pysedna.sedna.demo.edge_node import EdgeNode
from pysedna.sedna.demo.errors import StepFailed
from pysedna.sedna.demo.history import History, is_running
from pysedna.sedna.demo.objects import API_VERSION, JOB, SERVICE, environment
from pysedna.sedna.demo.recorder import Recorder
from pysedna.sedna.demo.replicas import Replicas
from pysedna.sedna.edge import Key

JOB_LABELS = {"federatedlearningjob.sedna.io/name": JOB}
SERVICE_LABELS = {"jointinferenceservice.sedna.io/name": SERVICE}
EDGE_LABELS = {**SERVICE_LABELS, "jointinferenceservice.sedna.io/worker-type": "edge"}
CLOUD_LABELS = {**SERVICE_LABELS, "jointinferenceservice.sedna.io/worker-type": "cloud"}
WORKERS = ("aggregation-0", "train-0", "train-1")
CHILD_KINDS = {"Pod": "v1", "Service": "v1", "Deployment": "apps/v1", "ReplicaSet": "apps/v1"}
IMPOSSIBLE_COUNT = 99
NEW_DATASET, NEW_SAMPLES = "new-surface-defects", 500
# Kubernetes' garbage collector looks for new kinds only every 30 seconds. Until it has found a kind, it does not notice
# when an object of that kind is deleted, and so does not delete the object's children.
COLLECTION_SECONDS = 60.0


@dataclass(frozen=True)
class Sites:
    """The prepared data of the learning examples.

    :param directory: the directory in which the cluster keeps the files of its nodes
    :param alone: for each node, the accuracy of a model that was trained only on the data of that node
    :param small: the accuracy of the small model
    """

    directory: Path
    alone: Sequence[float]
    small: float


@dataclass(frozen=True)
class Story:
    """Everything that a step needs to run.

    `sites` describes the example data on the nodes. It is set only if the nodes run pods as real processes.
    """

    client: Client
    namespace: str
    nodes: Sequence[str]
    recorder: Recorder
    managers: Replicas
    edge: EdgeNode
    timeout: float
    note: Callable[[str], None]
    sites: Sites | None = None

    def resource(self, kind: str) -> Resource:
        """Return the resource of a kind that the steps use."""
        return self.client.resource(CHILD_KINDS.get(kind, API_VERSION), kind)

    def key(self, name: str) -> ObjectKey:
        """Return the `ObjectKey` for this name in the demo's namespace."""
        return ObjectKey(self.namespace, name)

    def give_up(self) -> None:
        """Make all current and future waits fail."""
        self.recorder.give_up()
        self.edge.stop()

    def wait_for(self, what: str, question: Callable[[History], Any]) -> Any:
        """Call `Recorder.wait_for` with the timeout of the steps."""
        return self.recorder.wait_for(what, question, self.timeout)


@dataclass(frozen=True)
class Step:
    """A step: its title, and the function that runs it."""

    title: str
    play: Callable[[Story], str]


def everything_runs(story: Story) -> str:
    """Create models, datasets, the job and the service, and wait until all workers run."""
    manifests = [
        *objects.models(story.namespace),
        *objects.datasets(story.namespace, story.nodes),
        objects.federated_learning_job(story.namespace, story.nodes, batch_size="32"),
        objects.joint_inference_service(story.namespace, story.nodes, parameter="value1"),
    ]
    for manifest in manifests:
        story.resource(manifest["kind"]).create(manifest)
    for worker in WORKERS:
        _wait_for_worker(story, worker)
    for labels in (CLOUD_LABELS, EDGE_LABELS):
        _wait_for_service_pod(story, labels)
    story.wait_for("the job's status to count 3 active workers", lambda seen: _active(seen, JOB) == len(WORKERS))
    story.wait_for("the service's status to count 2 active workers", lambda seen: _active(seen, SERVICE) == 2)
    _check_no_surplus(story)
    return "all 5 workers are running, and both statuses count them"


def trainer_is_deleted(story: Story) -> str:
    """Delete a trainer once, and then twice within a second. Check that each deleted pod is replaced exactly once."""
    mark = story.recorder.query(History.mark)
    first = _wait_for_worker(story, "train-0")
    story.note(f"deleting pod {first.name}")
    hit = _delete_pod(story, first.name)
    second = _wait_for_worker(story, "train-0", unlike=hit)
    _check_same_place(story, first, second)

    # The two deletes should be less than one second apart. A busy machine can be too slow for that, so try up to three
    # times. If all attempts are too slow, the step does not fail, but its result shows how far apart the deletes were.
    for _ in range(3):
        again, took = _delete_twice(story, first.name)
        hit |= again
        if took < 1:
            break
    _wait_for_worker(story, "train-0", unlike=hit)
    _settle(story, "FederatedLearningJob", JOB)
    _check_same_place(story, first, _wait_for_worker(story, "train-0", unlike=hit))
    _check_no_surplus(story)
    _check_created(story, mark, {first.name: len(hit)})
    _check_untouched(story, mark, allowed=[first.name])
    return f"each was replaced exactly once (last 2 within {took:.2f} s)"


def service_is_damaged(story: Story) -> str:
    """Delete a pod of the service, then the service's edge Deployment.

    Check that both are re-created, and that the cloud worker is unaffected.
    """
    mark = story.recorder.query(History.mark)
    pod = _wait_for_service_pod(story, EDGE_LABELS)
    story.note(f"deleting pod {pod.name}")
    hit = _delete_pod(story, pod.name)
    hit |= {_wait_for_service_pod(story, EDGE_LABELS, unlike=hit).uid}

    name = f"{SERVICE}-deployment-edge"
    deployment = story.wait_for(f"deployment {name}", lambda seen: seen.get("Deployment", name))
    story.note(f"deleting deployment {name}")
    story.resource("Deployment").delete(deployment.key)
    story.wait_for(f"deployment {name} to come back", lambda seen: _replaced(seen, deployment))
    _wait_for_service_pod(story, EDGE_LABELS, unlike=hit)
    _settle(story, "JointInferenceService", SERVICE)
    _check_no_surplus(story)
    _check_created(story, mark, {name: 1}, kind="Deployment", labels=SERVICE_LABELS)
    _check_untouched(story, mark, allowed_labels=EDGE_LABELS)
    return "both were re-created once; the cloud worker kept its pod"


def specs_are_edited(story: Story) -> str:
    """Edit the specs of the job and the service, and check that only the affected workers are replaced.

    Then change only labels and status, and check that no worker is replaced.
    """
    mark = story.recorder.query(History.mark)
    before = {worker: _wait_for_worker(story, worker) for worker in WORKERS}
    edge, cloud = (_wait_for_service_pod(story, labels) for labels in (EDGE_LABELS, CLOUD_LABELS))
    story.note("batch size 32 -> 16, mining parameter value1 -> value2")
    job = objects.federated_learning_job(story.namespace, story.nodes, batch_size="16")
    _merge(story, "FederatedLearningJob", JOB, {"spec": {"trainingWorkers": job["spec"]["trainingWorkers"]}})
    mining = {"parameters": [{"key": "key1", "value": "value2"}]}
    _merge(story, "JointInferenceService", SERVICE, {"spec": {"edgeWorker": {"hardExampleMining": mining}}})

    after = {worker: _wait_for_worker(story, worker, unlike={pod.uid}) for worker, pod in before.items()}
    new_edge = _wait_for_service_pod(story, EDGE_LABELS, unlike={edge.uid})
    _settle(story, "FederatedLearningJob", JOB)
    _settle(story, "JointInferenceService", SERVICE)
    _check_no_surplus(story)
    _check_created(story, mark, {pod.name: 1 for pod in before.values()})
    _check_new_specs(story, [after["train-0"], after["train-1"]], new_edge)
    if _wait_for_service_pod(story, CLOUD_LABELS).uid != cloud.uid:
        raise StepFailed("the cloud worker was replaced though only the edge worker's parameter changed")

    mark = story.recorder.query(History.mark)
    story.note("changing labels and status only")
    for kind, name in (("FederatedLearningJob", JOB), ("JointInferenceService", SERVICE)):
        _merge(story, kind, name, {"metadata": {"labels": {"demo.pysedna.io/edited": "yes"}}})
        _settle(story, kind, name)
    _check_untouched(story, mark)
    return "spec changes replaced 4 workers, label and status changes none"


def edge_node_is_cut_off(story: Story) -> str:
    """Disconnect the node of a trainer, and reconnect it.

    Check that the node receives the changes that it missed. The node also makes a report while it is offline. Check
    that this report reaches the job's status.
    """
    node = _wait_for_worker(story, "train-0")["spec"]["nodeName"]
    job, new = _edge_key(story, "federatedlearningjob", JOB), _edge_key(story, "dataset", NEW_DATASET)
    url = f"/data/{NEW_DATASET}/index.txt"  # the manager sends a Dataset to a node only if the node can open its URL
    story.edge.connect(node, {url: NEW_SAMPLES})
    story.edge.wait_for("to receive the job", lambda received: job in received)
    story.edge.report_round(job, 1)
    _wait_for_round(story, 1)

    story.note(f"cutting off {node}, creating dataset {NEW_DATASET} on it")
    with story.edge.offline():
        story.resource("Dataset").create(objects.dataset(story.namespace, NEW_DATASET, node, url))
        story.edge.report_round(job, 2)
        story.note(f"reconnecting {node}")
    story.edge.wait_for("to receive the new dataset", lambda received: new in received)
    story.wait_for(
        f"the status of dataset {NEW_DATASET} to count {NEW_SAMPLES} samples",
        lambda seen: seen.status("Dataset", NEW_DATASET).get("numberOfSamples") == NEW_SAMPLES,
    )
    _wait_for_round(story, 2)
    return "back online, it got a new dataset, and its report arrived"


def manager_dies(story: Story) -> str:
    """Kill the active manager, and immediately delete a trainer.

    Check that the other manager takes over and replaces only the trainer's pod. The edge node makes a report while no
    manager is active. Check that this report is not lost.
    """
    mark = story.recorder.query(History.mark)
    victim = _wait_for_worker(story, "train-1")
    leader = story.managers.wait_for_other_holder("", story.timeout)
    story.note(f"killing {leader}, deleting pod {victim.name}")
    began = story.recorder.seconds()
    story.managers.kill(leader)
    hit = _delete_pod(story, victim.name)
    # The edge node may not have noticed yet that the manager was killed. Disconnect the node before it makes its
    # report, so that the report is not sent over the dead connection and lost.
    with story.edge.offline():
        story.edge.report_round(_edge_key(story, "federatedlearningjob", JOB), 3)
    successor = story.managers.wait_for_other_holder(leader, story.timeout)
    took = story.recorder.seconds() - began
    story.note(f"{successor} became leader after {took:.1f} s")
    _check_same_place(story, victim, _wait_for_worker(story, "train-1", unlike=hit))
    for kind, name in (("FederatedLearningJob", JOB), ("JointInferenceService", SERVICE)):
        _settle(story, kind, name)
    _check_no_surplus(story)
    _check_created(story, mark, {victim.name: 1})
    _check_untouched(story, mark, allowed=[victim.name])
    _wait_for_round(story, 3)
    return f"{successor} took over in {took:.1f} s; one pod replaced, no report lost"


def children_are_collected(story: Story) -> str:
    """Delete the jobs and services.

    Check that their children are deleted, that nothing else is deleted, and that the edge node drops the job.
    """
    children = story.recorder.query(_children)
    inputs = _inputs(story)
    for kind in ("FederatedLearningJob", "JointInferenceService"):
        for obj in story.recorder.query(partial(History.live, kind=kind)):
            story.note(f"deleting {kind} {obj.name}")
            story.resource(kind).delete(obj.key, propagation="Background")
    timeout = max(story.timeout, COLLECTION_SECONDS)
    story.recorder.wait_for("all children to be deleted", lambda seen: not _children(seen), timeout)
    if (left := _inputs(story)) != inputs:
        raise StepFailed(f"expected the models and datasets to remain: {inputs}, found {left}")
    job = _edge_key(story, "federatedlearningjob", JOB)
    story.edge.wait_for("to forget the job", lambda received: job not in received)
    duplicates, gaps = story.recorder.query(lambda seen: (list(seen.duplicates), seen.gaps))
    if duplicates:
        raise StepFailed("; ".join(duplicates))
    text = f"all {len(children)} children were deleted; no worker ever existed twice"
    return text if not gaps else f"{text} (changes may have been missed: a watch expired {gaps} times)"


STEPS = (
    Step("Apply a job and a service", everything_runs),
    Step("Delete a trainer three times", trainer_is_deleted),
    Step("Delete parts of the service", service_is_damaged),
    Step("Edit the job and the service", specs_are_edited),
    Step("Cut off an edge node", edge_node_is_cut_off),
    Step("Kill the active manager", manager_dies),
    Step("Delete all jobs and services", children_are_collected),
)


def _wait_for_worker(story: Story, worker: str, *, unlike: Set[str] = frozenset()) -> Object:
    # Wait until the worker's pod is running, and return it. Pods whose UID is in `unlike` are ignored.
    name = f"{JOB}-{worker}"

    def running(seen: History) -> Object | None:
        pod = seen.get("Pod", name)
        return pod if pod and is_running(pod) and pod.uid not in unlike else None

    found: Object = story.wait_for(f"pod {name} to {'be replaced and ' if unlike else ''}run", running)
    return found


def _wait_for_service_pod(story: Story, labels: Mapping[str, str], *, unlike: Set[str] = frozenset()) -> Object:
    def only_one_running(seen: History) -> Object | None:
        pods = seen.live("Pod", labels)
        return pods[0] if len(pods) == 1 and is_running(pods[0]) and pods[0].uid not in unlike else None

    kind = labels["jointinferenceservice.sedna.io/worker-type"]
    what = f"exactly one {'new ' if unlike else ''}{kind} pod of the service to run"
    found: Object = story.wait_for(what, only_one_running)
    return found


def _wait_for_round(story: Story, number: int) -> None:
    def has_reached(seen: History) -> bool:
        conditions = seen.status("FederatedLearningJob", JOB).get("conditions", ())
        return any(condition.get("message", "").startswith(f"Round {number} ") for condition in conditions)

    story.wait_for(f"the job's status to say that it is in round {number}", has_reached)


def _edge_key(story: Story, kind: str, name: str) -> Key:
    return Key(kind, story.namespace, name)


def _settle(story: Story, kind: str, name: str) -> None:
    # Wait until the manager has processed all earlier writes to the object, and the recorder has seen the results.
    # To detect that without sleeping, write a wrong count to `status.active`, and wait for the manager to correct it.
    # Once the manager has seen the wrong count, it has also seen all earlier writes.
    written = story.resource(kind).patch(
        story.key(name), {"status": {"active": IMPOSSIBLE_COUNT}}, subresource="status"
    )
    story.wait_for(
        f"the manager to correct the status of {name}",
        lambda seen: _newer(seen.get(kind, name), written) and _active(seen, name) != IMPOSSIBLE_COUNT,
    )
    for child in CHILD_KINDS:  # each kind has its own watch, which may lag behind the others
        _catch_up(story, child)


def _catch_up(story: Story, kind: str) -> None:
    listed = story.resource(kind).list(namespace=story.namespace)
    story.wait_for(
        f"the watch of {kind} objects to catch up",
        lambda seen: seen.includes(kind, listed.items, listed.resource_version),
    )


def _newer(obj: Object | None, than: Object) -> bool:
    return obj is not None and int(obj.resource_version) > int(than.resource_version)


def _replaced(seen: History, old: Object) -> bool:
    now = seen.get(old.kind, old.name)
    return now is not None and now.uid != old.uid


def _active(seen: History, name: str) -> int | None:
    status = seen.status("FederatedLearningJob", name) or seen.status("JointInferenceService", name)
    active = status.get("active")
    return active if isinstance(active, int) else None


def _inputs(story: Story) -> list[str]:
    return [
        obj.name for kind in ("Model", "Dataset") for obj in story.resource(kind).iterate(namespace=story.namespace)
    ]


def _children(seen: History) -> list[Object]:
    return [obj for obj in seen.all_live() if obj.owner_references]


def _delete_pod(story: Story, name: str) -> set[str]:
    # Return a set with the UID of the deleted pod, or an empty set if there was no pod. Callers use the UIDs to check
    # that each deleted pod is replaced exactly once.
    pods = story.resource("Pod")
    try:
        uid = pods.get(story.key(name)).uid
        pods.delete(story.key(name), uid=uid)
    except NotFoundError, ConflictError:  # a conflict means that the pod was terminating and has just been replaced
        story.note(f"pod {name} is already gone")
        return set()
    return {uid}


def _delete_twice(story: Story, name: str) -> tuple[set[str], float]:
    # Returns the uids of the deleted pods, and the seconds from the first delete to the second.
    story.note(f"deleting pod {name} twice")
    old = story.recorder.query(lambda seen: seen.get("Pod", name))
    began = story.recorder.seconds()
    hit = _delete_pod(story, name)
    try:
        # Wait only briefly for the replacement pod, so that both deletes happen within a second. If no replacement
        # appears in time, both deletes hit the original pod.
        story.recorder.wait_for("a replacement", lambda seen: old is None or _replaced(seen, old), 0.7)
    except StepFailed:
        story.note("no replacement within 0.7 s: deleting the same pod again")
    hit |= _delete_pod(story, name)
    return hit, story.recorder.seconds() - began


def _merge(story: Story, kind: str, name: str, patch: Mapping[str, Any]) -> None:
    story.resource(kind).patch(story.key(name), patch)


def _check_same_place(story: Story, old: Object, new: Object) -> None:
    for name in ("WORKER_NAME", "DATASET_NAME"):
        was, is_now = environment(old).get(name), environment(new).get(name)
        if was != is_now:
            raise StepFailed(f"{new.name} has {name}={is_now}, but the pod it replaces had {was}")
    if old["spec"].get("nodeName") != new["spec"].get("nodeName"):
        raise StepFailed(f"{new.name} moved from {old['spec'].get('nodeName')} to {new['spec'].get('nodeName')}")


def _check_no_surplus(story: Story) -> None:
    def examine(seen: History) -> tuple[list[str], list[Object], list[Object]]:
        return list(seen.duplicates), seen.live("Pod", JOB_LABELS), seen.live("Deployment", SERVICE_LABELS)

    duplicates, pods, deployments = story.recorder.query(examine)
    if duplicates:
        raise StepFailed("; ".join(duplicates))
    for found, expected, what in (
        (pods, [f"{JOB}-{worker}" for worker in WORKERS], "workers of the job"),
        (deployments, [f"{SERVICE}-deployment-{part}" for part in ("cloud", "edge")], "deployments of the service"),
    ):
        names = [obj.name for obj in found]
        if names != expected:
            raise StepFailed(f"expected the {what} to be {expected}, found {names}")


def _check_created(
    story: Story, mark: int, expected: Mapping[str, int], *, kind: str = "Pod", labels: Mapping[str, str] = JOB_LABELS
) -> None:
    made = Counter(obj.name for obj in story.recorder.query(lambda seen: seen.since(mark, "ADDED", kind, labels)))
    if made != Counter(expected):
        raise StepFailed(f"expected these objects to be created: {dict(expected)}, found {dict(made)}")


def _check_untouched(
    story: Story, mark: int, *, allowed: Sequence[str] = (), allowed_labels: Mapping[str, str] | None = None
) -> None:
    def is_allowed(obj: Object) -> bool:
        return obj.name in allowed or (allowed_labels is not None and allowed_labels.items() <= obj.labels.items())

    def examine(seen: History) -> list[str]:
        found = [
            (f"{kind} {obj.name} was {type.lower()}", obj)
            for kind in CHILD_KINDS
            for type in ("ADDED", "DELETED")
            for obj in seen.since(mark, type, kind)
        ]
        found += [(f"{obj.kind} {obj.name} is being deleted", obj) for obj in seen.all_live() if obj.deletion_timestamp]
        return [text for text, obj in found if not is_allowed(obj)]

    touched = story.recorder.query(examine)
    if touched:
        raise StepFailed(f"unexpected changes: {', '.join(touched)}")


def _check_new_specs(story: Story, trainers: Sequence[Object], edge: Object) -> None:
    def stale(seen: History) -> list[str]:
        return [pod.name for pod in seen.live("Pod") if _runs_old_spec(pod)]

    old = story.recorder.query(stale)
    if old:
        raise StepFailed(f"still running the old spec: {', '.join(old)}")
    for pod in trainers:
        if environment(pod).get("batch_size") != "16":
            raise StepFailed(f"{pod.name} has batch_size={environment(pod).get('batch_size')}, expected 16")
    parameters = environment(edge).get("HEM_PARAMETERS", "")
    if json.loads(parameters or "[]") != [{"key": "key1", "value": "value2"}]:
        raise StepFailed(f"{edge.name} has HEM_PARAMETERS={parameters!r}, expected key1=value2")


def _runs_old_spec(pod: Object) -> bool:
    env = environment(pod)
    return env.get("batch_size") == "32" or "value1" in env.get("HEM_PARAMETERS", "")
