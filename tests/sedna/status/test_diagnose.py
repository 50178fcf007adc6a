"""What `diagnose` finds in jobs, pods and nodes as an API server returns them."""

from collections.abc import Sequence
from typing import Any

import pytest
from msgspec.structs import replace

from informers import Object
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.references import ResolvedReferences, storage_of
from pysedna.sedna.jobs.children.worker import Input
from pysedna.sedna.status.diagnose import diagnose
from pysedna.sedna.status.observe import Warnings, job_of, node_of, small_node
from pysedna.sedna.status.snapshot import ControllerLoad, Finding, Job, Leader, Link, Server, Snapshot, Unreadable
from tests.sedna.jobs import make
from tests.sedna.status.status_scenes import FL, IL, JI, NOW, ago, condition, job, node, pod, running, waiting

SERVER = Server(True, ago(9000))
READY = [node("cloud"), node("edge-1"), node("edge-2")]


def snapshot(*jobs: Job, nodes: Sequence[Object] = READY, **more: Any) -> Snapshot:
    leader = Leader("manager-a", ago(9000))
    return Snapshot(
        **{"cluster": "", "api": SERVER, "leader": leader, "nodes": tuple(map(node_of, nodes)), **more}, jobs=jobs
    )


def seen(obj: Object, *pods: Object, warnings: Warnings | None = None) -> Job:
    return job_of(obj, pods, warnings or {}, NOW)


def only(findings: Sequence[Finding]) -> Finding:
    assert len(findings) == 1, findings
    return findings[0]


def pending(message: str, reason: str = "WorkerRejected") -> Object:
    return job("defects", condition("Pending", reason=reason, message=message), condition("Training", "False"))


def unschedulable(message: str) -> Object:
    told = condition("PodScheduled", "False", reason="Unschedulable", message=message)
    return pod(phase="Pending", node="", conditions=[told])


REFUSED = "cannot create Pod defects-train-0: "
FORBIDDEN = REFUSED + 'pods "defects-train-0" is forbidden: '
CAUSES = {
    "the image cannot be pulled": (
        [job(), pod("defects-train-0", waiting("ImagePullBackOff", 'Back-off pulling image "fed:2"'), phase="Pending")],
        "Image fed:2 cannot be pulled",
        "registry",
        "kubectl describe pod defects-train-0 -n ns",
    ),
    "no node has room": (
        [job(), unschedulable("0/3 nodes are available: 3 Insufficient memory. preemption: 0/3 nodes are available.")],
        "No node can take these workers",
        "lower the requests",
        "kubectl describe nodes",
    ),
    "no node matches": (
        [job(), unschedulable("0/3 nodes are available: 3 node(s) didn't match Pod's node affinity/selector.")],
        "No node can take these workers",
        "label a node. If the right node has a taint",
        "kubectl describe nodes",
    ),
    "the template names a node that does not exist": (
        [job(), pod(node="egde-1", phase="Pending")],
        "Node egde-1 does not exist",
        "Correct nodeName",
        "kubectl get nodes",
    ),
    "a container keeps crashing": (
        [job(), pod("defects-train-0", waiting("CrashLoopBackOff", exit_code=1, restarts=4))],
        "Trainer 0 of defects keeps crashing",
        "Read the log",
        "kubectl logs defects-train-0 -n ns -c train --previous",
    ),
    "a container crashed and has just been started again": (
        [job("defects", condition("Crashing")), pod("defects-train-0", running(exit_code=1, restarts=4))],
        "Trainer 0 of defects keeps crashing",
        "Read the log",
        "kubectl logs defects-train-0 -n ns -c train --previous",
    ),
    "a container runs out of memory": (
        [job(), pod("defects-train-0", waiting("CrashLoopBackOff", exit_code=137, why="OOMKilled", restarts=4))],
        "Trainer 0 of defects keeps crashing",
        "Raise its memory limit",
        "kubectl logs defects-train-0 -n ns -c train --previous",
    ),
    "a container refers to a missing Secret": (
        [
            job(),
            pod("defects-train-0", waiting("CreateContainerConfigError", 'secret "keys" not found'), phase="Pending"),
        ],
        "Secret keys does not exist in ns",
        "Create the Secret",
        "kubectl get secret -n ns",
    ),
    "a quota is used up": (
        [pending(FORBIDDEN + "exceeded quota: compute, requested: pods=1, used: pods=10, limited: pods=10")],
        "Quota compute of ns has no room for workers",
        "Raise the quota",
        "kubectl describe resourcequota compute -n ns",
    ),
    "a webhook rejects": (
        [pending(REFUSED + 'admission webhook "images.example.com" denied the request: image fed:2 is not signed')],
        "Webhook images.example.com rejects workers",
        "meets the rule",
        "kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations",
    ),
    "a webhook does not respond": (
        [pending(REFUSED + 'Internal error occurred: failed calling webhook "x.example.com": connection refused')],
        "Webhook x.example.com does not respond",
        "service behind the webhook",
        "kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations",
    ),
    "a policy rejects": (
        [pending(FORBIDDEN + "ValidatingAdmissionPolicy 'limits' with binding 'all' denied request: set limits")],
        "Policy limits rejects workers",
        "meets the policy",
        "kubectl describe validatingadmissionpolicy limits",
    ),
    "the pod security level rejects": (
        [pending(FORBIDDEN + 'violates PodSecurity "restricted:latest": runAsNonRoot != true')],
        "The pod security level of ns rejects workers",
        "securityContext",
        "kubectl describe namespace ns",
    ),
    "the manager lacks a permission": (
        [
            pending(
                REFUSED
                + 'pods is forbidden: User "system:serviceaccount:a:b" cannot create resource "pods" in API group ""'
            )
        ],
        "The manager may not create pods in ns",
        "deploy/rbac.yaml",
        "kubectl auth can-i create pods -n ns --as system:serviceaccount:a:b",
    ),
    "the spec is invalid": (
        [pending("spec.trainingWorkers is empty: add at least one training worker", "NoTrainingWorkers")],
        "defects cannot start",
        "Correct the job's spec",
        "kubectl describe federatedlearningjob defects -n ns",
    ),
    "the job has failed": (
        [job("defects", condition("Failed", reason="workerFailed", message="pod x failed: Evicted"), phase="Failed")],
        "defects has failed",
        "create a new job",
        "kubectl describe federatedlearningjob defects -n ns",
    ),
    "no controller has seen the job": (
        [job()],
        "No manager handles FederatedLearningJobs",
        "Check that a manager is running",
        "kubectl get pods -A -l app=pysedna-manager",
    ),
    "the workers take long to start": (
        [job("defects", condition("Training", "False", age=900, message="waiting for defects-train-0"))],
        "defects has not started yet",
        "events",
        "kubectl describe federatedlearningjob defects -n ns",
    ),
}


@pytest.mark.parametrize(("scene", "title", "advice", "command"), CAUSES.values(), ids=CAUSES.keys())
def test_a_cause_is_reported_with_advice(scene: list[Object], title: str, advice: str, command: str) -> None:
    found = only(diagnose(snapshot(seen(*scene)), NOW))
    assert found.title == title
    assert advice in found.advice
    assert " ".join(found.command) == command
    assert found.jobs == (f"{FL}/ns/defects",)


@pytest.mark.parametrize(
    ("missing", "title"),
    [
        (Input("MODEL_URL", model="net"), "Model net does not exist in ns"),
        (Input("DATA_URL", dataset="images"), "Dataset images does not exist in ns"),
        (Input("RESULT_URL", url="s3://b/x", secret="keys"), "Secret keys does not exist in ns"),
    ],
)
def test_a_missing_object_is_recognized_in_the_controllers_messages(missing: Input, title: str) -> None:
    problem = storage_of([missing], ResolvedReferences())
    assert isinstance(problem, Problem)
    found = only(diagnose(snapshot(seen(pending(f"edge worker: {problem.message}", problem.reason))), NOW))
    assert (found.title, found.message) == (title, "")


def test_a_healthy_job_has_no_findings() -> None:
    fresh = job("defects", condition("Training", "False"), age=5)
    runs = job("defects", condition("Training"), condition("Pending", "False"), phase="Running")
    done = job("defects", condition("Complete"), phase="Succeeded")
    old = job("defects", condition("Failed", age=90_000), phase="Failed")
    calm = [seen(runs, pod("defects-train-0", running(exit_code=1, restarts=1))), seen(fresh), seen(done), seen(old)]
    assert diagnose(snapshot(*calm), NOW) == []


def test_only_the_last_condition_of_a_job_with_rounds_reports_missing_dependencies() -> None:
    failed = {**condition("Failed", age=5000, reason="WorkerFailed", message="exited with code 1"), "stage": "Train"}
    waits = {**condition("Waiting", age=4000), "stage": "Train"}
    assert diagnose(snapshot(seen(job("defects", failed, waits, kind=IL))), NOW) == []
    lacks = {**waits, "reason": "ModelNotFound", "message": 'Model "net" not found'}
    found = only(diagnose(snapshot(seen(job("defects", failed, lacks, kind=IL))), NOW))
    assert found.title == "Model net does not exist in ns"


def test_jobs_with_the_same_cause_share_a_finding_that_began_with_the_first() -> None:
    text = 'Model "net" not found'
    one = seen(job("one", condition("Pending", age=60, message=text)))
    two = seen(job("two", condition("Pending", age=600, message=text)))
    found = only(diagnose(snapshot(one, two), NOW))
    assert (found.jobs, found.since) == ((one.id, two.id), ago(600))


def test_a_job_that_lacks_two_objects_has_two_findings() -> None:
    both = pending('Model "net" not found; Dataset "images" not found')
    titles = {finding.title for finding in diagnose(snapshot(seen(both)), NOW)}
    assert titles == {"Model net does not exist in ns", "Dataset images does not exist in ns"}


def test_a_lost_node_is_one_cause_for_all_its_workers() -> None:
    lost = node("edge-1", ready=False, age=300, message="Kubelet stopped posting node status.")
    workers = [
        pod("defects-train-0", waiting("CrashLoopBackOff", exit_code=1)),
        pod("defects-train-1", worker=("train", "1")),
    ]
    found = only(diagnose(snapshot(seen(job(), *workers), nodes=[lost]), NOW))
    assert (found.title, found.message) == ("Node edge-1 is not ready", "Kubelet stopped posting node status.")
    assert (found.node, found.jobs, found.since) == ("edge-1", (f"{FL}/ns/defects",), ago(300))


def test_a_node_without_workers_may_be_away_for_a_moment() -> None:
    assert diagnose(snapshot(nodes=[node(ready=False, age=10)]), NOW) == []
    assert only(diagnose(snapshot(nodes=[node(ready=False, age=100)]), NOW)).jobs == ()


def test_a_service_reports_why_its_deployment_has_no_pods() -> None:
    message = 'edge worker: Deployment x: pods "x" is forbidden: exceeded quota: compute, requested: pods=1'
    service = job("s", condition("Running", "False"), condition("Failed", message=message), kind=JI)
    assert only(diagnose(snapshot(seen(service)), NOW)).title == "Quota compute of ns has no room for workers"


def test_a_warning_about_a_pod_explains_why_it_does_not_start() -> None:
    warnings = {
        ("ns", "uid-defects-train-0"): (
            "FailedMount",
            'MountVolume.SetUp failed for volume "k": secret "keys" not found',
        )
    }
    stuck = seen(job(), pod(phase="Pending"), warnings=warnings)
    assert only(diagnose(snapshot(stuck), NOW)).title == "Secret keys does not exist in ns"
    new = seen(job(), pod(phase="Pending", age=5), warnings=warnings)
    assert diagnose(snapshot(new), NOW) == []


def test_local_controllers_that_do_not_connect_are_one_cause() -> None:
    works = seen(job("defects", condition("Training"), phase="Running"), pod("defects-train-0", running()))
    one, two = (node_of(node(f"edge-{number}"), Link(False, ago(100), number)) for number in (1, 2))
    found = only(diagnose(replace(snapshot(works), nodes=(one,)), NOW))
    assert found.title == "The local controller of edge-1 is not connected"
    assert (found.message, found.jobs) == ("edge-1: 1 object could not be sent.", (works.id,))
    found = only(diagnose(replace(snapshot(works), nodes=(one, two)), NOW))
    assert found.title == "The local controllers of 2 nodes are not connected"
    assert found.message == "edge-1, edge-2: 3 objects could not be sent."


def test_during_an_outage_only_the_outage_and_earlier_findings_are_reported() -> None:
    starting = seen(job("defects", condition("Training", "False", age=800)))
    down = Server(False, ago(700), "connection refused")
    outage = only(diagnose(snapshot(starting, api=down, leader=Leader("", ago(600))), NOW))
    assert (outage.title, outage.message, outage.blocks) == (
        "The API server does not respond",
        "connection refused",
        True,
    )


def test_kinds_that_cannot_be_read_stop_the_manager() -> None:
    gone = [Unreadable(f"sedna.io/v1alpha1 {kind}", ago(9), "", missing=True) for kind in (FL, JI)]
    secrets = Unreadable("v1 Secret", ago(9), 'secrets is forbidden: User "x" cannot list')
    api = Server(True, ago(9), synced=False, unreadable=(*gone, secrets))
    kinds, rights = diagnose(snapshot(api=api), NOW)
    assert kinds.message == f"sedna.io/v1alpha1 {FL}, sedna.io/v1alpha1 {JI}"
    assert "pysedna crds | kubectl apply -f -" in kinds.advice
    assert "deploy/rbac.yaml" in rights.advice
    assert kinds.blocks
    assert rights.blocks


def test_a_manager_that_waits_for_its_kinds_is_not_also_reported_as_no_leader() -> None:
    api = Server(True, ago(90), synced=False, unreadable=(Unreadable(FL, ago(90), "", missing=True),))
    found = only(diagnose(snapshot(api=api, leader=Leader("", ago(60))), NOW))
    assert "pysedna crds | kubectl apply -f -" in found.advice


def test_a_change_of_leaders_is_no_problem_but_a_missing_leader_is() -> None:
    assert diagnose(snapshot(leader=Leader("", ago(10))), NOW) == []
    assert diagnose(snapshot(leader=Leader()), NOW) == []  # unknown
    assert only(diagnose(snapshot(leader=Leader("", ago(60))), NOW)).title == "No manager leads"


def test_a_controller_that_is_behind_is_reported() -> None:
    slow = ControllerLoad(FL, queue=40, oldest=45.0)
    found = only(diagnose(snapshot(controllers=(slow,)), NOW))
    assert (found.message, found.since) == ("40 of them wait for the manager.", ago(45))


def test_blocking_findings_come_first_and_finished_jobs_last() -> None:
    failed = seen(job("failed", condition("Failed"), phase="Failed"))
    lacking = [seen(job(name, condition("Pending", message='Model "net" not found'))) for name in "ab"]
    invalid = seen(job("invalid", condition("Pending", reason="InvalidSpec", message="spec is wrong")))
    findings = diagnose(snapshot(failed, invalid, *lacking, leader=Leader("", ago(90))), NOW)
    assert [finding.title for finding in findings] == [
        "No manager leads",
        "Model net does not exist in ns",
        "invalid cannot start",
        "failed has failed",
    ]


@pytest.mark.parametrize(("pulled", "named"), [("docker.io/library/fed:2", "fed:2"), ("a.io/model:3", "a.io/model:3")])
def test_a_failed_pull_names_the_image_of_the_container_or_of_the_volume(pulled: str, named: str) -> None:
    stuck = pod("defects-train-0", waiting("ImagePullBackOff", f'Back-off pulling image "{pulled}"'), phase="Pending")
    assert only(diagnose(snapshot(seen(job(), stuck)), NOW)).title == f"Image {named} cannot be pulled"


def test_a_cloud_node_stays_in_the_cloud_when_its_local_controller_connects() -> None:
    assert [node_of(node(name), Link(True, ago(5))).edge for name in ("cloud", "edge-1")] == [False, True]


@pytest.mark.parametrize(
    ("kind", "models", "datasets"),
    [(FL, {"model"}, {"data-0", "data-1"}), (IL, {"little", "model"}, {"samples"}), (JI, {"little", "model"}, set())],
)
def test_a_job_knows_the_models_and_datasets_that_it_uses(kind: str, models: set[str], datasets: set[str]) -> None:
    row = seen(Object.from_dict(job(kind=kind).to_dict() | {"spec": make.spec_of(kind)}))
    assert ({*row.models}, {*row.datasets}) == (models, datasets)


def test_a_cached_node_omits_unused_fields() -> None:
    whole = node(ready=False, message="gone")
    small = small_node(whole)
    assert node_of(small) == node_of(whole)
    assert len(small.to_json()) < len(whole.to_json())


def test_a_paused_job_is_reported_as_that_and_not_as_overdue() -> None:
    data = job("defects").to_dict()
    data["metadata"]["annotations"] = {"pysedna.io/paused": "true"}
    finding = only(diagnose(snapshot(seen(Object.from_dict(data))), NOW + 3600))
    assert (finding.title, finding.command[-1]) == ("defects is paused", "pysedna.io/paused-")


@pytest.mark.parametrize(
    "conditions",
    [
        [condition("Suspended", age=9000)],
        [condition("Running", "False", age=9999), condition("Suspended", age=9000)],
        [condition("Running", "False", age=9000, reason="Suspended")],  # parallelism is 0
    ],
)
def test_a_suspended_job_is_neither_a_problem_nor_overdue(conditions: list[dict[str, Any]]) -> None:
    suspended = seen(job("defects", *conditions, age=99999))
    assert (suspended.state, suspended.since) == ("suspended", ago(9000))
    assert diagnose(snapshot(suspended), NOW) == []


def test_a_mistake_in_the_spec_of_a_suspended_job_is_a_problem() -> None:
    invalid = job("defects", condition("Pending", reason="InvalidSpec", message="x"), condition("Suspended"))
    assert [finding.title for finding in diagnose(snapshot(seen(invalid)), NOW)] == ["defects cannot start"]


@pytest.mark.parametrize(("age", "titles"), [(5, []), (900, ["defects has not started yet"])])
def test_the_time_to_start_begins_when_a_job_is_resumed(age: int, titles: list[str]) -> None:
    resumed = job("defects", condition("Running", "False", age=9000), condition("Suspended", "False", age=age))
    assert [finding.title for finding in diagnose(snapshot(seen(resumed)), NOW)] == titles
