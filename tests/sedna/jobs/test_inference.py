"""A joint inference service: what it wants, what it does, what its status says, as tables."""

import json
from dataclasses import replace
from typing import Any

import pytest

from informers.kinds import AUTOSCALER, DEPLOYMENT, SERVICE
from pysedna.sedna.jobs import JobOptions
from pysedna.sedna.jobs.children import deployments as rules
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.workload import Children, manifests
from pysedna.sedna.jobs.joint_inference import JOINT_INFERENCE
from pysedna.sedna.jobs.reconcile import conditions as c
from pysedna.sedna.jobs.reconcile import desired_children
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed
from pysedna.sedna.jobs.reconcile.service_status import status
from tests.sedna.jobs import make, world

NOW = "2026-01-02T03:04:05Z"
PREFIX = "jointinferenceservice.sedna.io/"
AVAILABLE = world.rolled_out()


def wanted(manifest: Any = None, found: Any = None, options: JobOptions | None = None) -> Any:
    everything = found or make.found(make.model("little", url="/small/m.pb"), make.model("big", url="s3://b/m.pb"))
    return make.children(JOINT_INFERENCE, make.inference_service(manifest), everything, options)


def hashes(manifest: Any = None) -> dict[str, str]:
    workloads = make.workloads(JOINT_INFERENCE, make.inference_service(manifest))
    return {workload.worker.type: workload.spec_hash for workload in workloads}


def environment(deployment: Any) -> dict[str, Any]:
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    return {variable["name"]: variable.get("value", variable.get("valueFrom")) for variable in container["env"]}


def everything(children: Children, *, status: Any = None, **metadata: Any) -> list[Any]:
    deployments = [make.live(m, status=status, generation=1, **metadata) for m in children[DEPLOYMENT].values()]
    return [*deployments, *(make.live(manifest) for manifest in children[SERVICE].values())]


def updated(live: Any, children: Children) -> Any:
    return rules.update(live, children[DEPLOYMENT][live.name], JOINT_INFERENCE.name)


# What it wants


def test_a_service_is_two_deployments_and_a_service_in_front_of_the_cloud_worker() -> None:
    children = wanted()
    assert list(children[DEPLOYMENT]) == ["helmets-deployment-cloud", "helmets-deployment-edge"]
    assert list(children[SERVICE]) == ["helmets-cloud"]
    assert children[SERVICE]["helmets-cloud"]["spec"]["ports"][0]["port"] == 5000
    cloud = children[DEPLOYMENT]["helmets-deployment-cloud"]
    selector = {
        PREFIX + "name": "helmets",
        PREFIX + "uid": make.UID,
        PREFIX + "worker-type": "cloud",
        "app.sedna.io": "helmets-Cloud-svc",
    }
    assert cloud["spec"]["selector"]["matchLabels"] == selector
    digest = hashes()["cloud"]
    assert cloud["metadata"]["labels"] == {**selector, PREFIX + "spec-hash": digest}
    assert cloud["spec"]["template"]["metadata"]["labels"] == cloud["metadata"]["labels"]
    assert "replicas" not in cloud["spec"]


def test_the_environments_are_the_contract() -> None:
    children = wanted(options=JobOptions(local_controller_server="http://lc:1"))
    assert list(environment(children[DEPLOYMENT]["helmets-deployment-cloud"]).items()) == [
        ("NAMESPACE", "ns"),
        ("JOB_NAME", "helmets"),
        ("SERVICE_NAME", "helmets"),
        ("WORKER_NAME", "cloudworker-helmets"),
        ("BIG_MODEL_BIND_IP", {"fieldRef": {"fieldPath": "status.podIP"}}),
        ("BIG_MODEL_BIND_PORT", "5000"),
        ("MODEL_URL", "/downloads/b/m.pb"),
    ]
    edge = environment(children[DEPLOYMENT]["helmets-deployment-edge"])
    parameters = edge.pop("HEM_PARAMETERS")
    assert json.loads(parameters) == [{"key": "threshold_img", "value": "0.9"}]
    assert list(edge.items()) == [
        ("NAMESPACE", "ns"),
        ("JOB_NAME", "helmets"),
        ("SERVICE_NAME", "helmets"),
        ("WORKER_NAME", "edgeworker-helmets"),
        ("BIG_MODEL_IP", "helmets-cloud.ns"),
        ("BIG_MODEL_PORT", "5000"),
        ("HEM_NAME", "IBT"),
        ("LC_SERVER", "http://lc:1"),
        ("MODEL_URL", "/home/data/small/m.pb"),
        ("DATA_PATH_PREFIX", "/home/data"),
    ]


def avoids(worker_type: str) -> dict[str, Any]:
    term = {"labelSelector": {"matchLabels": {PREFIX + "worker-type": worker_type}}, "topologyKey": "zone"}
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


@pytest.mark.parametrize(
    ("spec", "strategy"),
    [
        ({"containers": [make.container(ports=[{"containerPort": 5000, "hostPort": 5000}])]}, "Recreate"),
        ({"containers": [make.container(resources={"limits": {"nvidia.com/gpu": 1}})]}, "Recreate"),
        ({"initContainers": [make.container(resources={"limits": {"hugepages-2Mi": "1Gi"}})]}, "Recreate"),
        ({"resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]}, "Recreate"),
        ({"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}]}, "Recreate"),
        (avoids("cloud"), "Recreate"),
        (avoids("edge"), "RollingUpdate"),
        ({"containers": [make.container(resources={"limits": {"cpu": 1, "nvidia.com/gpu": 0}})]}, "RollingUpdate"),
        ({"volumes": [{"name": "v", "emptyDir": {}}]}, "RollingUpdate"),
    ],
)
def test_a_worker_that_holds_something_exclusively_stops_before_the_next_starts(spec: Any, strategy: str) -> None:
    manifest = make.inference_manifest()
    manifest["spec"]["cloudWorker"]["template"]["spec"].update(spec)
    assert wanted(manifest)[DEPLOYMENT]["helmets-deployment-cloud"]["spec"]["strategy"] == {"type": strategy}


def test_two_edge_workers_never_run_at_once_nor_do_two_on_the_host_network() -> None:
    manifest = make.inference_manifest()
    strategies = [d["spec"]["strategy"]["type"] for d in wanted(manifest)[DEPLOYMENT].values()]
    assert strategies == ["RollingUpdate", "Recreate"]
    manifest["spec"]["cloudWorker"]["template"]["spec"]["hostNetwork"] = True
    cloud = wanted(manifest)[DEPLOYMENT]["helmets-deployment-cloud"]["spec"]
    assert cloud["strategy"] == {"type": "Recreate"}
    assert cloud["template"]["spec"]["dnsPolicy"] == "ClusterFirstWithHostNet"


@pytest.mark.parametrize(
    ("edit", "rolls"),
    [
        (lambda s: s["edgeWorker"]["hardExampleMining"]["parameters"][0].update(value="0.5"), {"edge"}),
        (lambda s: s["edgeWorker"]["hardExampleMining"].update(name="CrossEntropy"), {"edge"}),
        (lambda s: s["edgeWorker"]["template"]["spec"].update(nodeName="edge-1"), {"edge"}),
        (lambda s: s["cloudWorker"]["model"].update(name="bigger"), {"cloud"}),
        (lambda s: s["cloudWorker"].update(hpa={"maxReplicas": 3}), set()),
    ],
)
def test_a_spec_change_rolls_out_only_the_affected_worker(edit: Any, rolls: set[str]) -> None:
    manifest = make.inference_manifest()
    edit(manifest["spec"])
    before, after = hashes(), hashes(manifest)
    assert {kind for kind in ("cloud", "edge") if before[kind] != after[kind]} == rolls


def test_a_missing_model_holds_back_its_own_worker_only() -> None:
    job, found = make.inference_service(), make.found(make.model("big"))
    children, problems = manifests(job, make.workloads(JOINT_INFERENCE, job), found)
    assert list(children[DEPLOYMENT]) == ["helmets-deployment-cloud"]
    assert {name: problem.reason for name, problem in problems.items()} == {"helmets-deployment-edge": "ModelNotFound"}


@pytest.mark.parametrize(
    ("edit", "reason"),
    [
        (lambda m: m["metadata"].update(name="a" * 54), "NameTooLong"),
        (lambda m: m["metadata"].update(name="a.b"), "InvalidName"),
        (lambda m: m["spec"]["edgeWorker"].update(hpa={"minReplicas": 3, "maxReplicas": 2}), "InvalidSpec"),
    ],
)
def test_a_service_that_cannot_work_has_no_desired_children_and_reports_why(edit: Any, reason: str) -> None:
    manifest = make.inference_manifest()
    edit(manifest)
    problem = make.problem(JOINT_INFERENCE, make.inference_service(manifest), make.found())
    assert problem.reason == reason


def test_the_port_of_the_cloud_worker_may_not_be_taken_by_the_edge_worker_on_its_node() -> None:
    manifest = make.inference_manifest()
    for part in ("cloudWorker", "edgeWorker"):
        manifest["spec"][part]["template"]["spec"].update(nodeName="one", hostNetwork=True)
    container = manifest["spec"]["edgeWorker"]["template"]["spec"]["containers"][0]
    assert wanted(manifest)
    container["ports"] = [{"containerPort": 5000}]
    problem = make.problem(JOINT_INFERENCE, make.inference_service(manifest), make.found())
    assert "cloud and helmets-deployment-edge both need TCP port 5000 of node one" in problem.message


# What it does


def test_a_spec_change_is_applied_whenever_it_is_seen_and_keeps_fields_of_other_writers() -> None:
    manifest = make.inference_manifest(generation=2)
    manifest["spec"]["edgeWorker"]["hardExampleMining"]["parameters"][0]["value"] = "0.5"
    live = everything(wanted())
    edge = live[1].to_dict()
    edge["metadata"]["labels"]["kept"] = "yes"
    edge["metadata"]["annotations"]["deployment.kubernetes.io/revision"] = "3"
    edge["spec"].update(replicas=4, progressDeadlineSeconds=600)
    edge["status"] = AVAILABLE
    assert updated(live[0], wanted(manifest)) is live[0]
    written = updated(make.live(edge, version=9), wanted(manifest))
    assert written["metadata"]["resourceVersion"] == "9"
    assert written["metadata"]["labels"]["kept"] == "yes"
    assert written["metadata"]["annotations"] == {
        "deployment.kubernetes.io/revision": "3",
        "sedna.io/job-generation": "2",
    }
    assert (written["spec"]["replicas"], written["spec"]["progressDeadlineSeconds"]) == (4, 600)
    assert json.loads(environment(written)["HEM_PARAMETERS"]) == [{"key": "threshold_img", "value": "0.5"}]


def test_a_spec_that_is_changed_back_gets_an_edge_template_that_its_deployment_never_had() -> None:
    """Recreate does not wait for old pods of the ReplicaSet that it scales up again."""
    manifest = make.inference_manifest(generation=2)
    for worker in ("edgeWorker", "cloudWorker"):
        manifest["spec"][worker]["model"]["name"] = "little" if worker == "cloudWorker" else "big"
    first, second = wanted(), wanted(manifest)
    cloud, edge, _ = everything(second)
    edge = make.live(edge.to_dict(), generation=7)
    templates = {live.name: updated(live, first)["spec"]["template"] for live in (cloud, edge)}
    assert templates["helmets-deployment-cloud"] == first[DEPLOYMENT]["helmets-deployment-cloud"]["spec"]["template"]
    changed = templates["helmets-deployment-edge"]["metadata"]
    assert changed.pop("annotations") == {"sedna.io/roll": "7"}
    assert changed == first[DEPLOYMENT]["helmets-deployment-edge"]["spec"]["template"]["metadata"]


def test_a_foreign_deployment_with_our_name_is_reported_and_left_alone() -> None:
    children = wanted()
    foreign = make.live(children[DEPLOYMENT]["helmets-deployment-edge"], ownerReferences=[])
    live = [child for child in everything(children) if child.name != foreign.name]
    seen = make.observed(*live, taken={(DEPLOYMENT, foreign.name): foreign})
    assert foreign.name not in desired_children.children(children, seen, make.inference_service())[DEPLOYMENT]
    assert [problem.reason for problem in desired_children.names_taken(children, seen, make.inference_service())] == [
        "NameTaken"
    ]


def test_limits_become_an_autoscaler_of_the_deployment() -> None:
    manifest = make.inference_manifest()
    manifest["spec"]["cloudWorker"]["hpa"] = {"maxReplicas": 3, "metrics": [{"type": "Resource"}]}
    assert wanted(manifest)[AUTOSCALER]["hpa-helmets-deployment-cloud"]["spec"] == {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "helmets-deployment-cloud"},
        "maxReplicas": 3,
        "metrics": [{"type": "Resource"}],
    }


# What its status says


def state(*deployments: Any, pods: Any = (), problem: Any = None, job: Any = None) -> Any:
    job = job or make.inference_service()
    observed = Observed({DEPLOYMENT: {deployment.name: deployment for deployment in deployments}}, pods=pods)
    return status(JobSnapshot(job, make.workloads(JOINT_INFERENCE, job), ResolvedReferences(), observed, NOW), problem)


def said(change: Any, type: str) -> tuple[Any, ...]:
    found = c.find(change.conditions, type) or {}
    return found.get("status"), found.get("reason"), found.get("message")


def test_a_service_runs_when_both_deployments_are_available() -> None:
    change = state(*everything(wanted(), status=AVAILABLE)[:2])
    why = {"reason": None, "message": None}
    assert change.fields == {"active": 2, "failed": 0, "observedGeneration": 1, "startTime": NOW, "models": None, **why}
    assert said(change, "Running") == ("True", "WorkersAvailable", "all workers are available")
    assert said(change, "Failed") == (None, None, None)


@pytest.mark.parametrize(
    "unready",
    [
        None,
        {},
        {**AVAILABLE, "observedGeneration": 0},
        {**AVAILABLE, "availableReplicas": 0},
        {**AVAILABLE, "updatedReplicas": 0},
        {**AVAILABLE, "conditions": list(reversed(AVAILABLE["conditions"]))},
    ],
)
def test_a_deployment_that_is_not_ready_yet_is_no_failure(unready: Any) -> None:
    cloud, edge, _ = everything(wanted(), status=AVAILABLE)
    late = edge.to_dict()
    late["status"] = unready
    change = state(cloud, make.live(late))
    assert change.fields["failed"] == 0
    assert said(change, "Failed")[0] is None
    ready = unready is not None and unready.get("availableReplicas") == unready.get("updatedReplicas") == 1
    ready = ready and unready["observedGeneration"] == 1
    assert (change.fields["active"] == 2) == ready
    if not ready:
        assert said(change, "Running") == ("False", "WorkersUnavailable", "workers not available: edge")


def test_a_service_does_not_run_while_only_the_old_pod_serves() -> None:
    cloud, edge, _ = everything(wanted(), status=AVAILABLE)
    change = state(make.live(cloud.to_dict(), status={**AVAILABLE, "replicas": 2}), edge)
    assert (change.fields["active"], said(change, "Running")[0]) == (1, "False")
    assert "old replicas have yet to be replaced" in said(change, "Running")[2]


def test_a_service_never_runs_and_fails_at_once() -> None:
    change = state(*everything(wanted(), status=AVAILABLE)[:2], pods=[crashing_pod(wanted(), "edge")])
    assert (said(change, "Running")[0], said(change, "Failed")[0]) == ("False", "True")


def test_a_deployment_of_the_old_spec_is_not_active() -> None:
    manifest = make.inference_manifest(generation=2)
    manifest["spec"]["edgeWorker"]["model"]["name"] = "big"
    live = everything(wanted(), status=AVAILABLE)[:2]
    assert state(*live, job=make.inference_service(manifest)).fields["active"] == 1


def crashing_pod(children: Children, kind: str, **more: Any) -> Any:
    template = children[DEPLOYMENT][f"helmets-deployment-{kind}"]["spec"]["template"]
    status = {
        "phase": "Running",
        "containerStatuses": [
            {
                "name": "worker",
                "state": {"waiting": {"reason": "CrashLoopBackOff"}},
                "lastState": {"terminated": {"exitCode": 1}},
            }
        ],
    }
    labels = {**template["metadata"]["labels"], **more.pop("labels", {})}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"{kind}-pod", "namespace": "ns", "labels": labels}}
    return make.live(pod, status=status, **more)


def test_a_crash_looping_edge_worker_is_reported_until_it_recovers() -> None:
    children = wanted()
    cloud, edge, _ = everything(children, status=AVAILABLE)
    stuck = edge.to_dict()
    stuck["status"] = {**AVAILABLE, "availableReplicas": 0}
    change = state(cloud, make.live(stuck), pods=[crashing_pod(children, "edge")])
    message = "edge worker: pod edge-pod: container worker is in CrashLoopBackOff: exited with code 1"
    assert (change.fields["active"], change.fields["failed"]) == (1, 1)
    assert said(change, "Failed") == ("True", "CrashLoopBackOff", message)
    assert [(note.type, note.reason, note.message) for note in change.events] == [("Warning", "workerFailed", message)]
    job = replace(make.inference_service(), status={**change.fields, "conditions": change.conditions})
    assert state(cloud, make.live(stuck), pods=[crashing_pod(children, "edge")], job=job).events == []
    well = state(cloud, edge, job=job)
    assert said(well, "Failed")[0] == "False"
    assert said(well, "Running")[0] == "True"
    assert "startTime" not in well.fields


def test_pods_that_are_leaving_or_of_an_old_spec_do_not_count() -> None:
    children = wanted()
    live = everything(children, status=AVAILABLE)[:2]
    pods = [
        crashing_pod(children, "edge", deletionTimestamp="2026-01-01T00:00:00Z"),
        crashing_pod(children, "edge", labels={PREFIX + "spec-hash": "old"}),
    ]
    assert state(*live, pods=pods).fields["failed"] == 0


def test_a_service_names_the_old_pod_and_the_node_that_its_worker_waits_for() -> None:
    children = wanted()
    cloud, edge, _ = everything(children, status=AVAILABLE)
    stuck = make.live({**edge.to_dict(), "status": {**AVAILABLE, "availableReplicas": 0}})
    template = children[DEPLOYMENT][edge.name]["spec"]["template"]
    pod = {"apiVersion": "v1", "kind": "Pod", **template, "metadata": {**template["metadata"], "name": "pod"}}
    stopping = make.live(pod, status={"phase": "Running"}, deletionTimestamp="2026-01-01T00:00:00Z")
    message = said(state(cloud, stuck, pods=[stopping]), "Running")[2]
    assert message.startswith("workers not available: edge; pod pod is stopping on node edge-0")
    waiting = make.live(pod, status={"phase": "Pending"})
    message = said(state(cloud, stuck, pods=[waiting]), "Running")[2]
    assert "; node edge-0 has not accepted pod pod" in message


@pytest.mark.parametrize(
    ("type", "value", "reason", "detail"),
    [
        ("Progressing", "False", "ProgressDeadlineExceeded", "progress deadline"),
        ("ReplicaFailure", "True", "FailedCreate", "too long"),
    ],
)
def test_a_stuck_rollout_is_a_failure_that_says_why(type: str, value: str, reason: str, detail: str) -> None:
    cloud, edge, _ = everything(wanted(), status=AVAILABLE)
    stuck = edge.to_dict()
    stuck["status"] = {
        "observedGeneration": 1,
        "conditions": [{"type": type, "status": value, "reason": reason, "message": "too long"}],
    }
    change = state(cloud, make.live(stuck))
    assert said(change, "Failed")[1] == reason
    assert detail in said(change, "Failed")[2]


def test_metrics_and_conditions_of_others_are_not_touched() -> None:
    others = [{"type": "Custom", "status": "True"}]
    job = replace(make.inference_service(), status={"metrics": [{"key": "a", "value": "1"}], "conditions": others})
    change = state(*everything(wanted(), status=AVAILABLE)[:2], job=job)
    assert "metrics" not in change.fields
    assert others[0] in change.conditions
