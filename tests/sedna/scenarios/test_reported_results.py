"""What workers report through a local controller: metrics and locations."""

from typing import Any

import pytest

from pysedna.sedna.edge.stages import newest
from tests.sedna.scenarios.edge_site import DATA, LearningJob, Site, template

pytestmark = pytest.mark.slow


def is_deployed(job: LearningJob) -> bool:
    """Wait for the end of the first round, and return whether its model was deployed."""
    job.reach("Train/Waiting")
    assert "Failed" not in [condition["type"] for condition in job.conditions()]
    return newest(job.conditions(), "Deploy", "Ready") is not None


def model_metrics(site: Site, name: str) -> Any:
    return site.until(lambda: site.status("Model", name).get("metrics"), f"the Model {name} has metrics")


def test_a_model_that_is_better_only_in_the_first_class_is_not_deployed(site: Site) -> None:
    job = LearningJob(site)
    job.train()
    job.evaluate(new=[0.8, 0, 0], old=[0.6, 0.9, 0.9])
    assert not is_deployed(job)


def test_plain_numbers_deploy_a_model_and_replace_the_inference_worker(site: Site) -> None:
    job = LearningJob(site)
    job.node.write("/models/deployed/model.pb", "." * 20)
    job.reach("Train/Running")
    model, first = job.write_model(), job.worker("inference")["metadata"]["uid"]
    # Sedna's library reports whatever the estimator returns, and with TensorFlow also the checkpoint's directory.
    job.finish("train", {**model, "metrics": 0.1}, {"format": "ckpt", "url": "/output/train/1", "metrics": 0.1})
    old = {"format": "pb", "url": "/downloads/m.pb", "metrics": {"precision": 0.5}}
    job.finish("eval", {**model, "metrics": {"precision": 0.9, "note": "new"}}, old)
    assert is_deployed(job)
    assert model_metrics(site, "deployed") == [{"key": "note", "value": "new"}, {"key": "precision", "value": "0.9"}]
    site.until(lambda: job.worker("inference")["metadata"]["uid"] != first, "the inference worker is replaced")
    if site.is_real:  # the fault that the check pod repairs; these pods run no program
        assert job.node.path("/models/deployed/model.pb").read_text() == "model of round 1...."


def test_a_result_outside_the_output_directory_fails_the_stage(site: Site) -> None:
    job = LearningJob(site, "LifelongLearningJob", outputDir="/output/")
    job.train()
    job.finish("eval", {"format": "pkl", "url": "/etc/shadow"})
    failed = newest(job.conditions(), "Eval", "Failed") or {}
    assert "node edge-0: models.url: expected a location in /output/, got '/etc/shadow'" in failed["message"]


def test_the_metrics_of_a_federated_round_reach_the_model(site: Site) -> None:
    site.node().set_samples(DATA, 1)
    site.create("Dataset", "samples", url=DATA, format="txt", nodeName="edge-0")
    site.create("Model", "shared", url="/models/shared/", format="pb")
    job = site.create(
        "FederatedLearningJob",
        "job",
        aggregationWorker={"model": {"name": "shared"}, "template": template("cloud")},
        trainingWorkers=[{"dataset": {"name": "samples"}, "template": template()}],
    )
    site.node().report(job, "train", "running", {"metrics": {"accuracy": 0.9}}, currentRound=1)
    assert model_metrics(site, "shared") == [{"key": "accuracy", "value": "0.9"}]
