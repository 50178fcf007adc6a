"""What each kind does together with local controllers when its workers behave."""

import pytest

from pysedna.sedna.edge.stages import newest
from tests.sedna.scenarios.edge_site import DATA, LearningJob, Site, template

pytestmark = pytest.mark.slow


def test_a_node_counts_its_dataset_and_forgets_it_although_it_missed_the_deletion(site: Site) -> None:
    node = site.node()
    node.set_samples(DATA, 12)
    dataset = site.create("Dataset", "samples", url=DATA, format="txt", nodeName=node.name)
    site.until(lambda: site.status("Dataset", "samples").get("numberOfSamples") == 12)
    node.wait_for_objects(dataset)
    node.restart()
    site.until(lambda: node.knows(dataset))
    with node.outage():
        site.stop_manager()
        site.delete("Dataset", "samples")
        site.start_manager()
    node.wait_for_objects()


def test_a_better_model_is_deployed(site: Site) -> None:
    job = LearningJob(site)
    job.train()
    job.evaluate()
    job.reach("Train/Waiting")
    assert site.until(lambda: site.status("Model", "deployed").get("metrics")) == [
        {"key": "precision", "value": "[0.9]"}
    ]
    if site.is_real:
        assert job.node.path("/models/deployed/model.pb").read_text() == "model of round 1"


def test_a_model_that_is_not_better_leaves_inference_alone(site: Site) -> None:
    job = LearningJob(site)
    uid = job.worker("inference")["metadata"]["uid"]
    job.train()
    job.evaluate(new=[0.55], old=[0.5])
    job.reach("Train/Waiting")
    assert newest(job.conditions(), "Deploy", "Ready") is None
    assert job.worker("inference")["metadata"]["uid"] == uid
    assert job.node.path("/models/deployed/model.pb").read_text() == "deployed"


def test_a_lifelong_job_builds_on_the_knowledge_of_its_last_round(site: Site) -> None:
    job = LearningJob(site, "LifelongLearningJob")
    job.train()
    job.reach("Eval/Running")
    assert job.input("Train")["outputDir"] == "/output/train/1"
    assert job.input("Eval") == {
        "models": [{"format": "pkl", "url": "/output/train/1/index.pkl"}],
        "dataURL": "/output/data/eval/1/data.txt",
        "outputDir": "/output/eval/1",
    }
    job.evaluate()
    job.worker("inference")
    job.add_samples()
    job.reach("Train/Running")
    assert job.round() == 2
    assert job.environment("train")["CLOUD_KB_INDEX"].endswith("/1/index.pkl")


def test_rounds_go_on_after_a_restart_of_the_node_and_with_another_manager(site: Site) -> None:
    job = LearningJob(site)
    job.train()
    job.reach("Eval/Running")
    site.stop_manager()
    job.add_samples()
    job.node.restart()
    site.start_manager()
    job.evaluate()
    job.reach("Train/Running")
    assert job.input("Train") == {
        "models": [{"format": "pb", "url": "/output/train/1/model.pb"}],
        "dataURL": "/output/data/train/2/data.txt",
        "outputDir": "/output/train/2",
    }
    if site.is_real:
        samples = job.node.path("/output/data/train/2/data.txt").read_text().split()
        assert samples == [f"{index}.jpg" for index in range(20, 36)]


def test_a_federated_job_shows_the_round_that_any_of_its_nodes_reports(site: Site) -> None:
    nodes = [site.node("edge-0"), site.node("edge-1")]
    site.create("Model", "shared", url="/models/shared/model.pb", format="pb")
    for node in nodes:
        node.set_samples(DATA, 5)
    datasets = [site.create("Dataset", node.name, url=DATA, format="txt", nodeName=node.name) for node in nodes]
    job = site.create(
        "FederatedLearningJob",
        "job",
        aggregationWorker={"model": {"name": "shared"}, "template": template("cloud")},
        trainingWorkers=[{"dataset": {"name": node.name}, "template": template(node.name)} for node in nodes],
    )
    nodes[0].report(job, "train", "running", currentRound=1)
    site.until(lambda: "Round 1 " in str(site.status("FederatedLearningJob", "job")))
    nodes[1].report(job, "train", "running", currentRound=2)
    site.until(lambda: "Round 2 " in str(site.status("FederatedLearningJob", "job")))
    site.delete("FederatedLearningJob", "job")
    for node, dataset in zip(nodes, datasets, strict=True):
        node.wait_for_objects(dataset)


def test_joint_inference_shows_the_metrics_that_were_reported_during_an_outage(site: Site) -> None:
    node = site.node()
    for name in ("little", "big"):
        site.create("Model", name, url=f"/models/{name}/model.pb", format="pb")
    service = site.create(
        "JointInferenceService",
        "service",
        edgeWorker={"model": {"name": "little"}, "hardExampleMining": {"name": "IBT"}, "template": template()},
        cloudWorker={"model": {"name": "big"}, "template": template("cloud")},
    )
    site.until(lambda: node.knows(service))
    with node.outage():
        node.report(service, "inference", "running", inferenceNumber=7)
    metrics = site.until(lambda: site.status("JointInferenceService", "service").get("metrics"))
    assert metrics == [{"key": "inferenceNumber", "value": "7"}]


def test_the_go_manager_never_deploys_with_a_metric_that_has_no_index(real_site: Site) -> None:
    real_site.start_go_manager()
    job = LearningJob(real_site)
    job.train()
    job.evaluate()
    real_site.until(lambda: newest(job.conditions(), "Deploy", "Completed"))
    assert newest(job.conditions(), "Deploy", "Ready") is None
