"""Every kind reaches the same state despite crashes, failed writes and stale caches.

By default the budget is small, and a list of steps gets one sample of faults. `make soak` sets ALL_FAULTS.
"""

import math
import os
from collections.abc import Callable, Sequence
from importlib.metadata import entry_points
from typing import Any

import pytest

from informers import ObjectKey
from informers.kinds import DEPLOYMENT, POD, SECRET
from pysedna.controller import Manager
from pysedna.sedna.api import KINDS, crds
from pysedna.sedna.api.common import API_VERSION
from pysedna.sedna.edge import stages
from pysedna.sedna.jobs import KeepsRunning, RunsToCompletion
from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.children.downloads.download_pods import is_download_pod
from pysedna.sedna.jobs.children.pod_state import may_run
from pysedna.testing import FakeClient, assert_converges
from tests.sedna.jobs import make, world
from tests.sedna.jobs.kinds import JOB_KINDS
from tests.sedna.jobs.recording_sink import RecordingSink

pytestmark = [
    pytest.mark.slow,
    # Sedna's CRDs accept a port without a number, but Kubernetes rejects a pod that has such a port.
    pytest.mark.filterwarnings("ignore:.*keeps rejecting a write.*containerPort:pysedna.testing.ConvergenceWarning"),
]

type Step = Callable[[FakeClient], None]
ALL_FAULTS = bool(os.environ.get("ALL_FAULTS"))
KEY = ObjectKey("ns", "a")
COUNTERS = [f"*.{labels.GENERATION}", f"*.{labels.ROLL}"]  # they depend on how many edits a child has seen
# The records of rollouts remember earlier versions. Some of the faults that only `make soak` injects therefore
# change the records on purpose.
IGNORED = [*COUNTERS, "ControllerRevision"] if ALL_FAULTS else COUNTERS
REFERENCES = [make.model("model"), make.model("little"), make.dataset("data-0"), make.dataset("data-1")]
# What edited names refer to. With a reference that is missing, the old workers stay on purpose.
EDITED_REFERENCES = [
    *map(make.model, ["model2", "little2", "alpha"]),
    *map(make.dataset, ["samples", "samples2", "alpha"]),
    make.secret("alpha"),
]
DEFINITIONS = crds()
# The large budget reaches these edits. After each of them, the result depends on the history on purpose.
FINALIZERS = "edit:*.metadata.finalizers"  # such a pod is never removed, or is rejected because of the finalizer's name
REPLICAS = "edit:spec.replicas"  # without this field, a user may scale the Deployment
INPUTS = ["edit:Model/*", "edit:Dataset/*"]  # a run keeps the Models and Datasets with which it has started
# These edits switch between a valid and an invalid spec. A job that becomes invalid keeps its workers.
VALIDITY = [
    "edit:spec.completions",
    "edit:spec.template.spec.containers",
    "edit:spec.template.spec.nodeName",
    "edit:spec.transmitter*",
]


class Scenario:
    """The life of one object: what its user, the kubelets and its local controller do."""

    def __init__(self, kind: str) -> None:
        self.kind = (API_VERSION, kind)
        self.sink = RecordingSink()
        self._setup = entry_points(group="pysedna.controllers")[kind.lower()].load()

    def setup(self, manager: Manager) -> None:
        self.reset()  # claims do not survive the process
        self._setup(manager, sink=self.sink)

    def reset(self) -> None:
        self.sink = RecordingSink()

    def claims(self) -> set[str]:
        claims = self.sink.claims.values()
        return {f"{node}: {obj.key}" for claim in claims for node, objects in claim.items() for obj in objects}

    def status(self, client: FakeClient) -> Any:
        return client.resource(self.kind).get(KEY).to_dict()["status"]

    def create(self, client: FakeClient) -> None:
        metadata = {"name": KEY.name, "namespace": KEY.namespace}
        client.resource(self.kind).create({"metadata": metadata, "spec": make.spec_of(self.kind[1])})

    def edit(self, client: FakeClient) -> None:
        client.resource(self.kind).patch(KEY, {"spec": make.spec_of(self.kind[1], workers=1, value="16")})

    def replace(self, client: FakeClient) -> None:
        self.delete(client)
        self.create(client)

    def patch(self, **spec: Any) -> Step:
        def patch(client: FakeClient) -> None:
            client.resource(self.kind).patch(KEY, {"spec": spec})

        return patch

    def delete(self, client: FakeClient) -> None:
        client.resource(self.kind).delete(KEY)

    def report(self, stage: str, type: str, **data: Any) -> Step:
        def report(client: FakeClient) -> None:
            content = {"phase": stage, "status": type, **data}
            conditions = stages.put_report(self.status(client)["conditions"], content, "2026-01-01T00:00:00Z")
            assert conditions is not None, f"the job does not expect {stage}/{type}"
            client.resource(self.kind).patch(KEY, {"status": {"conditions": conditions}}, subresource="status")
            if type == stages.COMPLETED:
                set_phase(client, f"a-{stage.lower()}-0", "Succeeded")

        return report

    def check(
        self, *steps: Step, sample: str, ignore: Sequence[str] = (), skip: Sequence[str] = (), **options: Any
    ) -> None:
        definitions = [kind for kind in world.DEFINITIONS if kind["spec"]["names"]["kind"] == self.kind[1]]
        assert_converges(
            self.setup,
            steps,
            kinds=definitions,
            external=self.claims,
            reset=self.reset,
            quiet=70,
            workloads=False,
            ignore=[*IGNORED, *ignore],
            skip=["unreached", *skip],  # each controller owns pods and Services, even if its kind has none
            replay=None if ALL_FAULTS else sample,
            budget=math.inf,
            **options,
        )


def samples(*replays: str) -> Sequence[str]:
    """Return the replays to run. With all faults the replay is ignored, so one run is enough."""
    return replays[:1] if ALL_FAULTS else replays


def create_references(client: FakeClient) -> None:
    for manifest in REFERENCES:
        client.resource(API_VERSION, manifest["kind"]).create(manifest)


def set_phase(client: FakeClient, pod: str, phase: str) -> None:
    client.resource(POD).patch(ObjectKey(KEY.namespace, pod), {"status": {"phase": phase}}, subresource="status")


def start_workers(client: FakeClient) -> None:
    for pod in filter(may_run, client.stored(*POD)):
        set_phase(client, pod.name, "Running")
    for deployment in client.stored(*DEPLOYMENT):
        status = world.rolled_out(deployment.generation)
        client.resource(DEPLOYMENT).patch(deployment.key, {"status": status}, subresource="status")


def finish_workers(client: FakeClient) -> None:
    for pod in client.stored(*POD):
        set_phase(client, pod.name, "Succeeded")


def finish_downloads(client: FakeClient) -> None:
    for pod in client.stored(*POD):
        if pod.controller and is_download_pod(pod, pod.controller.kind) and may_run(pod):
            set_phase(client, pod.name, "Succeeded")


def fail_worker(client: FakeClient) -> None:
    set_phase(client, client.stored(*POD)[-1].name, "Failed")


def old_and_new_workers_never_meet(client: FakeClient) -> bool:
    owners = {pod.controller.uid for pod in client.stored(*POD) if pod.controller and may_run(pod)}
    return len(owners) <= 1


def kinds_with(lifecycle: type) -> list[str]:
    return [name for name, kind in JOB_KINDS.items() if isinstance(kind.lifecycle, lifecycle)]


def finishing(value: Any) -> Any:
    """Return a copy of a manifest in which each pod template makes its simulated pods succeed at once."""
    if isinstance(value, list):
        return [*map(finishing, value)]
    if not isinstance(value, dict):
        return value
    metadata = {"metadata": {"annotations": {"simulate.pysedna.io/run-seconds": "0"}}}
    return {name: item | metadata if name == "template" else finishing(item) for name, item in value.items()}


def check_example(
    kind: str, *, finishes: bool = False, ignore: Sequence[str] = (), skip: Sequence[str] = (), **options: Any
) -> None:
    scenario = Scenario(kind)
    if kind in JOB_KINDS:
        example = {"apiVersion": API_VERSION, "kind": kind, "metadata": KEY._asdict(), "spec": make.spec_of(kind)}
    else:
        example = make.model(KEY.name) if kind == "Model" else make.dataset(KEY.name)
    assert_converges(
        scenario.setup,
        finishing(example) if finishes else example,
        objects=[*REFERENCES, *EDITED_REFERENCES] if kind in JOB_KINDS else [make.secret("alpha")],
        kinds=[definition for definition in DEFINITIONS if definition["spec"]["names"]["kind"] == kind],
        external=scenario.claims,
        reset=scenario.reset,
        quiet=70,
        ignore=[*IGNORED, *ignore],
        skip=skip,
        budget=20_000 if ALL_FAULTS else 1000,
        **options,
    )


@pytest.mark.parametrize("kind", KINDS)
def test_a_kind_converges_from_its_example(kind: str) -> None:
    if kind in kinds_with(RunsToCompletion):
        skip = ["edit", "delete-child:*:Service/*"]  # a finished job ignores both
        # Unlike a real trainer, a simulated one succeeds before the aggregation worker exists, and so has to run again.
        check_example(kind, finishes=True, skip=[*skip, "overtake"] if kind == "FederatedLearningJob" else skip)
    elif kind in ("IncrementalLearningJob", "LifelongLearningJob"):
        # The data counts how often the job has started over. Rounds need a local controller: see the steps below.
        check_example(kind, ignore=["*.conditions.data"], skip=["unreached"])
    elif kind == "FeatureExtractionService" and ALL_FAULTS:
        check_example(kind, skip=[FINALIZERS, REPLICAS])
    else:
        # The simulated node would fail the download pod of a worker that cannot start, and the manager would replace
        # that pod every minute. A real download pod only runs `true` in the worker's image.
        check_example(kind, others=[finish_downloads])


@pytest.mark.parametrize("kind", kinds_with(RunsToCompletion))
def test_a_job_that_has_not_finished_follows_its_edits(kind: str) -> None:
    # A lower parallelism stops no pod, and a job that has missed its deadline has finished. A suspended job
    # keeps the inputs of its run.
    skip = ["edit:spec.parallelism", "edit:spec.activeDeadlineSeconds", "edit:spec.suspend"]
    check_example(kind, workloads=False, skip=[*skip, FINALIZERS, *INPUTS, *VALIDITY] if ALL_FAULTS else skip)


@pytest.mark.parametrize("kind", kinds_with(RunsToCompletion))
@pytest.mark.parametrize("sample", samples("crash:1:2 down:2 lost-response:4:1 conflict:5:1", "restore:3"))
def test_a_job_converges(kind: str, sample: str) -> None:
    job = Scenario(kind)
    job.check(
        job.create,
        job.edit,
        job.replace,
        start_workers,
        finish_workers,
        job.delete,
        objects=REFERENCES,
        invariant=old_and_new_workers_never_meet,
        skip=["delete-child:5:*"],  # a finished job does not need its Service
        sample=sample,
    )


@pytest.mark.parametrize(("kind", "pod"), [("FederatedLearningJob", "a-train-1"), ("ReidJob", "a-reid-1")])
def test_a_job_with_a_failed_worker_converges(kind: str, pod: str) -> None:
    job = Scenario(kind)
    job.check(
        job.create,
        start_workers,
        fail_worker,
        job.delete,
        objects=REFERENCES,
        skip=["delete-child:3:Service/*"],  # a failed job does not need its Service
        sample=f"delete-child:1:Pod/ns/{pod} crash:3:1",
    )


@pytest.mark.parametrize("kind", kinds_with(KeepsRunning))
@pytest.mark.parametrize("sample", samples("rejected:1:1 down:2 rejected:2:1 crash:3:1", "restore:1"))
def test_a_service_converges(kind: str, sample: str) -> None:
    service = Scenario(kind)
    service.check(
        service.create,
        service.edit,
        start_workers,
        service.delete,
        objects=REFERENCES[:2],
        others=[finish_downloads],
        sample=sample,
    )


def test_a_stale_cache_does_not_take_back_the_orphaned_record_of_a_site() -> None:
    service = Scenario("FeatureExtractionService")
    sample = "orphan:2 relist:2:FeatureExtractionService"
    service.check(service.create, service.delete, objects=REFERENCES[:2], sample=sample)


def test_an_autoscaler_converges() -> None:
    service = Scenario("JointInferenceService")
    edits = [service.patch(cloudWorker={"hpa": hpa}) for hpa in ({"maxReplicas": 2}, {"maxReplicas": 3}, None)]
    service.check(
        service.create,
        create_references,
        *edits,
        service.delete,
        sample="delete-child:3:HorizontalPodAutoscaler/ns/hpa-a-deployment-cloud crash:5:1",
    )


def test_a_job_with_limits_converges() -> None:
    job = Scenario("ReidJob")
    limit = job.patch(completions=3, ttlSecondsAfterFinished=10)
    job.check(job.create, limit, finish_workers, finish_workers, sample="lost-response:3:1 crash:4:1")


def test_a_failed_round_converges() -> None:
    job = Scenario("LifelongLearningJob")
    ready = job.report("Train", "Ready", input={"dataURL": "/output/data/train/1/data", "outputDir": "/output/train/1"})
    job.check(
        job.create,
        ready,
        fail_worker,
        ready,
        job.delete,
        objects=[make.dataset("samples")],
        # Train/Ready is rewritten only if it has to wait for the old pod.
        ignore=["*.conditions.data", "*.conditions.message"],
        sample="crash:3:1 lag:4:Pod",
    )


@pytest.mark.parametrize(("kind", "format"), [("IncrementalLearningJob", "txt"), ("LifelongLearningJob", "csv")])
def test_a_round_of_learning_converges(kind: str, format: str) -> None:
    job = Scenario(kind)
    new = {"format": "pb", "url": "/output/train/1/model.pb", "metrics": {"precision": [0.9]}}
    old = {"format": "pb", "url": "/models/m.pb", "metrics": {"precision": [0.5]}}

    def given(stage: str, *models: Any) -> dict[str, Any]:
        return {"models": models, "dataURL": f"/output/data/{stage}/1/data", "outputDir": f"/output/{stage}/1"}

    job.check(
        job.create,
        job.report("Train", "Ready", input=given("train", old)),
        job.edit,
        start_workers,
        job.report("Train", "Completed", output={"models": [new]}),
        job.report("Eval", "Ready", input=given("eval", new, old)),
        job.report("Eval", "Completed", output={"models": [new, old]}),
        job.report("Deploy", "Ready", input={"models": [new, old]}),
        job.delete,
        objects=[*REFERENCES[:2], make.dataset("samples", f"/data/d.{format}", format=format)],
        others=[finish_downloads],
        skip=[
            "recreate:*:Model/*",  # a job starts over with a new Model, even if that Model has the same name and spec
            "*:8+*",  # the Model gets no metrics from a job that is deleted before its deployment is noticed
            # In these steps, an edit waits for an offline node. A worker that has never served has no template to
            # keep, so its lost pod comes back with the edit.
            "delete-child:3:Pod/ns/a-inference-0",
            "delete-child:8:Pod/ns/a-inference-0",
        ],
        sample="delete-child:2:Pod/ns/a-train-0 down:5 delete-child:6:Pod/ns/a-eval-0 rejected:8:3",
    )


@pytest.mark.parametrize("manifest", [make.model, make.dataset])
def test_a_reference_converges(manifest: Callable[..., dict[str, Any]]) -> None:
    obj = manifest(KEY.name, "s3://bucket/old.csv", credentialName="keys")
    reference = Scenario(obj["kind"])

    def create(client: FakeClient) -> None:
        client.resource(reference.kind).create(obj)

    def create_secret(client: FakeClient) -> None:
        client.resource(SECRET).create(make.secret("keys", **{"s3-endpoint": "store"}))

    reference.check(
        create,
        create_secret,
        reference.patch(url="s3://bucket/new.csv"),
        reference.delete,
        sample="rejected:1:1 lag:2:Secret down:3",
    )
