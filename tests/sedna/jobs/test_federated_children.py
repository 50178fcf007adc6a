"""What a federated learning job wants: names, labels, environment, storage, and why it may want nothing."""

from typing import Any

import pytest

from informers import Object
from informers.kinds import POD, SERVICE
from pysedna.sedna.api import FederatedLearningJobSpec
from pysedna.sedna.jobs import JobOptions
from pysedna.sedna.jobs.children.job import read_job
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.federated_learning import FEDERATED_LEARNING
from tests.sedna.jobs import make, world
from tests.sedna.jobs.federated_scene import FederatedScene

OPTIONS = JobOptions(local_controller_server="http://lc:9100")
PREFIX = "federatedlearningjob.sedna.io/"


def references(**more: Any) -> Any:
    return make.found(make.model("model"), make.dataset("data-0"), make.dataset("data-1", url="/other/d.csv"), **more)


def wanted(manifest: Any = None, found: Any = None) -> Any:
    job, found = make.federated_job(manifest), found or references()
    assert make.problem(FEDERATED_LEARNING, job, found) is None
    return make.children(FEDERATED_LEARNING, job, found, OPTIONS)


def problem(manifest: Any = None, found: Any = None) -> Problem:
    result = make.problem(FEDERATED_LEARNING, make.federated_job(manifest), found or references())
    assert isinstance(result, Problem), result
    return result


def job_hash(manifest: Any = None) -> str:
    (digest,) = {workload.spec_hash for workload in make.workloads(FEDERATED_LEARNING, make.federated_job(manifest))}
    return str(digest)


def environment(pod: Any) -> dict[str, Any]:
    (container,) = pod["spec"]["containers"]
    return {variable["name"]: variable.get("value", variable.get("valueFrom")) for variable in container["env"]}


def test_a_job_is_an_aggregator_a_service_and_a_pod_for_each_trainer() -> None:
    children = wanted()
    assert list(children[POD]) == ["defects-aggregation-0", "defects-train-0", "defects-train-1"]
    assert list(children[SERVICE]) == ["defects-aggregation"]


def test_the_job_controls_its_children(running: FederatedScene) -> None:
    (job,) = running.cluster.all(world.FL)
    for child in [*running.pods().values(), *running.cluster.all(world.SERVICE)]:
        assert child["metadata"]["ownerReferences"] == [
            {
                "apiVersion": "sedna.io/v1alpha1",
                "kind": "FederatedLearningJob",
                "name": "defects",
                "uid": job["metadata"]["uid"],
                "controller": True,
                "blockOwnerDeletion": True,
            }
        ]


def test_a_template_cannot_make_a_pod_outlive_its_job() -> None:
    manifest = make.federated_manifest()
    annotations = {"helm.sh/resource-policy": "keep", "pysedna.io/keep": "true"}
    manifest["spec"]["aggregationWorker"]["template"]["metadata"] = {"annotations": annotations}
    assert not wanted(manifest)[POD]["defects-aggregation-0"]["metadata"]["annotations"].keys() & annotations.keys()


@pytest.mark.parametrize("keep", [{"helm.sh/resource-policy": "keep"}, {"pysedna.io/keep": "true"}])
def test_a_template_cannot_keep_a_pod_from_being_replaced(scene: FederatedScene, keep: dict[str, str]) -> None:
    scene.job()
    workers = scene.cluster.all(world.FL)[0]["spec"]["trainingWorkers"]
    workers[0]["template"]["metadata"] = {"annotations": keep}
    scene.cluster.patch(world.FL, "defects", {"spec": {"trainingWorkers": workers}})
    scene.settle()
    scene.edit("16")
    scene.settle()
    assert scene.environment("defects-train-0", "batch_size") == "16"


def test_pods_carry_upstreams_labels_and_the_spec_hash() -> None:
    pod = wanted()[POD]["defects-train-1"]
    assert pod["metadata"]["labels"] == {
        PREFIX + "name": "defects",
        PREFIX + "uid": make.UID,
        PREFIX + "worker-type": "train",
        PREFIX + "worker-index": "1",
        PREFIX + "spec-hash": job_hash(),
    }
    assert pod["metadata"]["annotations"] == {"sedna.io/job-generation": "1"}


def test_the_aggregators_environment_is_the_contract() -> None:
    assert list(environment(wanted()[POD]["defects-aggregation-0"]).items()) == [
        ("NAMESPACE", "ns"),
        ("JOB_NAME", "defects"),
        ("PARTICIPANTS_COUNT", "2"),
        ("TRANSMITTER", "ws"),
        ("WORKER_NAME", "aggworker-defects-0"),
        ("AGG_BIND_IP", {"fieldRef": {"fieldPath": "status.podIP"}}),
        ("AGG_BIND_PORT", "7363"),
        ("MODEL_URL", "/home/data/models/m.pb"),
        ("DATA_PATH_PREFIX", "/home/data"),
    ]


def test_a_trainers_environment_is_the_contract_after_the_users_own() -> None:
    assert list(environment(wanted()[POD]["defects-train-1"]).items()) == [
        ("batch_size", "32"),
        ("NAMESPACE", "ns"),
        ("JOB_NAME", "defects"),
        ("PARTICIPANTS_COUNT", "2"),
        ("TRANSMITTER", "ws"),
        ("WORKER_NAME", "trainworker-defects-1"),
        ("AGG_IP", "defects-aggregation.ns"),
        ("AGG_PORT", "7363"),
        ("MODEL_NAME", "model"),
        ("DATASET_NAME", "data-1"),
        ("LC_SERVER", "http://lc:9100"),
        ("MODEL_URL", "/home/data/models/m.pb"),
        ("TRAIN_DATASET_URL", "/home/data/other/d.csv"),
        ("DATA_PATH_PREFIX", "/home/data"),
    ]


def test_the_aggregators_host_is_a_function_of_the_jobs_own_name() -> None:
    for name in ("one", "two"):
        pods = wanted(make.federated_manifest(name))[POD]
        assert environment(pods[f"{name}-train-0"])["AGG_IP"] == f"{name}-aggregation.ns"


def test_trainers_use_the_host_network_and_still_find_the_aggregator_by_name() -> None:
    pods = wanted()[POD]
    trainer, aggregator = pods["defects-train-0"]["spec"], pods["defects-aggregation-0"]["spec"]
    assert (trainer["hostNetwork"], trainer["dnsPolicy"], trainer["restartPolicy"], trainer["nodeName"]) == (
        True,
        "ClusterFirstWithHostNet",
        "OnFailure",
        "edge-0",
    )
    assert (aggregator.get("hostNetwork"), aggregator["restartPolicy"]) == (None, "OnFailure")


def test_restart_policy_and_names_of_a_template_are_kept() -> None:
    manifest = make.federated_manifest()
    spec = manifest["spec"]["trainingWorkers"][0]["template"]["spec"]
    spec.update(restartPolicy="Never", dnsPolicy="Default", tolerations=[{"operator": "Exists"}])
    pod = wanted(manifest)[POD]["defects-train-0"]["spec"]
    assert (pod["restartPolicy"], pod["dnsPolicy"]) == ("Never", "Default")
    assert pod["tolerations"] == [{"operator": "Exists"}]


def test_labels_annotations_and_finalizers_of_a_template_reach_the_pod_and_ours_win() -> None:
    manifest = make.federated_manifest()
    manifest["spec"]["trainingWorkers"][0]["template"]["metadata"] = {
        "name": "ignored",
        "labels": {"team": "vision", PREFIX + "name": "somebody-else"},
        "annotations": {"note": "keep", "sedna.io/job-generation": "99"},
        "finalizers": ["example.com/hold"],
    }
    metadata = wanted(manifest)[POD]["defects-train-0"]["metadata"]
    assert metadata["name"] == "defects-train-0"
    assert metadata["labels"]["team"] == "vision"
    assert metadata["labels"][PREFIX + "name"] == "defects"
    assert metadata["annotations"] == {"note": "keep", "sedna.io/job-generation": "1"}
    assert metadata["finalizers"] == ["example.com/hold"]


def test_each_container_gets_the_environment_and_a_mount_of_the_user_is_kept() -> None:
    manifest = make.federated_manifest()
    manifest["spec"]["aggregationWorker"]["template"]["spec"]["containers"] = [
        make.container("one", volumeMounts=[{"name": "mine", "mountPath": "/home/data/models/"}]),
        make.container("two"),
    ]
    one, two = wanted(manifest)[POD]["defects-aggregation-0"]["spec"]["containers"]
    assert [variable["name"] for variable in one["env"]] == [variable["name"] for variable in two["env"]]
    assert [mount["name"] for mount in one["volumeMounts"]] == ["mine"]
    assert [mount["mountPath"] for mount in two["volumeMounts"]] == ["/home/data/models"]


def test_the_service_leads_to_the_aggregator_under_the_port_that_edgemesh_understands() -> None:
    service = wanted()[SERVICE]["defects-aggregation"]
    labels = {PREFIX + "name": "defects", PREFIX + "uid": make.UID, PREFIX + "worker-type": "aggregation"}
    assert service["metadata"]["labels"] == labels
    assert service["spec"] == {
        "selector": labels,
        "ports": [{"name": "tcp-0", "protocol": "TCP", "port": 7363, "targetPort": 7363}],
    }


def test_an_s3_transmitter_gives_its_path_and_keys_to_all_workers_and_a_pretrained_model_is_downloaded() -> None:
    manifest = make.federated_manifest()
    manifest["spec"]["transmitter"] = {"ws": {}, "s3": {"aggDataPath": "s3://sedna/agg", "credentialName": "keys"}}
    manifest["spec"]["pretrainedModel"] = {"name": "start"}
    found = make.found(
        make.model("model"),
        make.model("start", url="https://host/start.pb"),
        make.dataset("data-0"),
        make.dataset("data-1"),
        make.secret("keys", **{"s3-endpoint": "store"}),
    )
    pods = wanted(manifest, found)[POD]
    for pod in pods.values():
        values = environment(pod)
        assert (values["TRANSMITTER"], values["AGG_DATA_PATH"]) == ("s3", "s3://sedna/agg")
        assert values["PRETRAINED_MODEL_URL"] == "/downloads/host/start.pb"
        assert values["ACCESS_KEY_ID"] == {"secretKeyRef": {"name": "keys", "key": "ACCESS_KEY_ID"}}
        assert pod["spec"]["initContainers"][0]["args"][:3:2] == ["https://host/start.pb", "/downloads/host"]


def test_the_same_job_gives_the_same_pods_each_time() -> None:
    assert wanted() == wanted()


@pytest.mark.parametrize(
    "edit",
    [
        lambda spec: spec["trainingWorkers"][0]["template"]["spec"]["containers"][0]["env"][0].update(value="16"),
        lambda spec: spec["trainingWorkers"].pop(),
        lambda spec: spec["trainingWorkers"].reverse(),
        lambda spec: spec["trainingWorkers"][1]["dataset"].update(name="data-0"),
        lambda spec: spec["aggregationWorker"]["model"].update(name="other"),
        lambda spec: spec["aggregationWorker"]["template"].update(metadata={"labels": {"a": "b"}}),
        lambda spec: spec.update(pretrainedModel={"name": "start"}),
        lambda spec: spec.update(transmitter={"s3": {"aggDataPath": "s3://x/y"}}),
    ],
)
def test_any_spec_change_changes_the_hash_of_the_job(edit: Any) -> None:
    manifest = make.federated_manifest()
    edit(manifest["spec"])
    assert job_hash(manifest) != job_hash()


@pytest.mark.parametrize(
    "edit",
    [
        lambda job: job["metadata"].update(labels={"a": "b"}, annotations={"c": "d"}, generation=9),
        lambda job: job.update(status={"phase": "Running"}),
        lambda job: job["spec"].update(transmitter={"ws": {}}),
        lambda job: job["spec"].update(transmitter={}),
        lambda job: job["spec"].update(transmitter=None, pretrainedModel=None),
        lambda job: job["spec"]["aggregationWorker"]["template"].update(metadata=None),
        lambda job: job["spec"]["aggregationWorker"]["template"]["spec"].update(restartPolicy="OnFailure"),
        lambda job: job["spec"]["trainingWorkers"][0]["template"]["spec"].update(hostNetwork=True),
        lambda job: job.update(spec=dict(reversed(job["spec"].items()))),
    ],
)
def test_a_change_that_affects_no_worker_causes_no_rollout(edit: Any) -> None:
    manifest = make.federated_manifest()
    edit(manifest)
    assert job_hash(manifest) == job_hash()


def test_a_missing_model_or_dataset_is_a_problem_and_no_worker_without_its_url() -> None:
    said = problem(found=make.found(make.dataset("data-0")))
    assert said.reason == "ModelNotFound"
    assert 'Model "model" not found' in said.message
    assert 'Dataset "data-1" not found' in said.message
    assert "data-0" not in said.message


def test_a_missing_secret_is_a_problem_only_if_a_url_needs_credentials() -> None:
    datasets = [make.dataset("data-0"), make.dataset("data-1", credentialName="unused")]
    said = problem(found=make.found(make.model("model", url="s3://b/m", credentialName="keys"), *datasets))
    assert (said.reason, 'Secret "keys"' in said.message) == ("SecretNotFound", True)
    assert wanted(found=make.found(make.model("model"), *datasets))


def test_a_job_without_trainers_reports_it() -> None:
    said = problem(make.federated_manifest(trainers=0))
    assert (said.reason, said.message) == (
        "NoTrainingWorkers",
        "spec.trainingWorkers is empty: add at least one training worker",
    )


def test_a_name_that_is_too_long_for_the_children_says_how_long_it_may_be() -> None:
    assert "no more than 51 characters" in problem(make.federated_manifest("a" * 52)).message


def test_trainers_that_need_the_same_port_on_one_node_are_reported() -> None:
    manifest = make.federated_manifest()
    for worker in manifest["spec"]["trainingWorkers"]:
        worker["template"]["spec"].update(nodeName="edge", containers=[make.container(ports=[{"containerPort": 8080}])])
    said = problem(manifest)
    assert said.reason == "PortClash"
    assert "defects-train-0 and defects-train-1 both need TCP port 8080 of node edge" in said.message
    manifest["spec"]["trainingWorkers"][1]["template"]["spec"]["nodeName"] = "other"
    assert wanted(manifest)


def test_a_completion_policy_that_does_not_exist_is_a_problem() -> None:
    manifest = make.federated_manifest()
    manifest["metadata"]["annotations"] = {"sedna.io/completion-policy": "Whenever"}
    assert problem(manifest).reason == "InvalidSpec"
    assert "one of AllWorkers, TrainingWorkers, AggregationWorker, got 'Whenever'" in problem(manifest).message


def test_a_worker_that_must_succeed_is_not_restarted_for_ever() -> None:
    manifest = make.federated_manifest()
    manifest["spec"]["aggregationWorker"]["template"]["spec"]["restartPolicy"] = "Always"
    said = problem(manifest)
    assert said.reason == "InvalidSpec"
    assert "restartPolicy of defects-aggregation-0: must be OnFailure or Never" in said.message
    manifest["metadata"]["annotations"] = {"sedna.io/completion-policy": "TrainingWorkers"}
    assert wanted(manifest)


def test_trainers_may_be_restarted_for_ever_if_the_aggregation_worker_decides() -> None:
    manifest = make.federated_manifest()
    manifest["spec"]["trainingWorkers"][0]["template"]["spec"]["restartPolicy"] = "Always"
    assert problem(manifest).reason == "InvalidSpec"
    manifest["metadata"]["annotations"] = {"sedna.io/completion-policy": "AggregationWorker"}
    assert wanted(manifest)


def test_a_spec_that_its_type_rejects_is_a_problem_with_the_path() -> None:
    manifest = make.federated_manifest()
    del manifest["spec"]["trainingWorkers"][1]["dataset"]
    said = read_job(Object.from_dict(manifest), FederatedLearningJobSpec)
    assert isinstance(said, Problem)
    assert "$.spec.trainingWorkers[1]" in said.message
