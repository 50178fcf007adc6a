"""The switch from Sedna's own manager, with its unmodified programs.

tests/sedna/jobs/test_takeover.py has the details.
"""

import json
from typing import Any

import pytest

from pysedna.sedna.api.common import API_VERSION
from pysedna.sedna.edge.stages import data_of, newest
from tests.sedna.scenarios.edge_site import DATA, LearningJob, Site
from tests.sedna.scenarios.edge_site.learning import template, trigger

pytestmark = pytest.mark.slow

HARMLESS_EDIT = {"trainSpec": {"trigger": {"checkPeriodSeconds": 2}}}


def running(site: Site, part: str = "") -> set[str]:
    return {pod["metadata"]["uid"] for pod in site.pods(part)}


def test_the_workers_of_jobs_and_services_keep_running(real_site: Site) -> None:
    site, model = real_site, {"model": {"name": "model"}}
    cloud, *edge = ({"template": template(node)} for node in ("cloud", "edge-0", "edge-1"))
    replicated = {**cloud, "replicas": 1, "selector": {}}
    trainers = [{**worker, "dataset": {"name": "samples"}} for worker in edge]
    little = {**edge[0], **model, "hardExampleMining": {"name": "IBT"}}
    jobs: dict[str, tuple[int, dict[str, Any]]] = {
        "FederatedLearningJob": (3, {"aggregationWorker": cloud | model, "trainingWorkers": trainers}),
        "JointInferenceService": (2, {"cloudWorker": cloud | model, "edgeWorker": little}),
        "ObjectSearchService": (4, {"userWorker": cloud, "reidWorkers": replicated, "trackingWorkers": edge}),
        "FeatureExtractionService": (1, replicated | model),
        "ReidJob": (1, cloud),
        "VideoAnalyticsJob": (1, cloud | model),
    }
    site.create("Model", "model", url="/models/model.pb", format="pb")
    site.create("Dataset", "samples", url=DATA, format="txt", nodeName="edge-0")
    for kind, (_, spec) in jobs.items():
        # Only the workers of a job that was edited are compared with its spec.
        site.create(kind, kind.lower(), **json.loads(json.dumps(spec).replace("worker:1", "worker:0")))
        site.edit(kind, kind.lower(), **spec)
    workers = sum(count for count, _ in jobs.values())
    site.start_go_manager()
    site.until(lambda: all(len(running(site, kind.lower())) >= count for kind, (count, _) in jobs.items()))
    site.stop_manager()
    before = {pod.uid for pod in site.client.resource("v1", "Pod").iterate()}

    def is_taken_over(kind: str) -> bool:
        status = site.status(kind, kind.lower())
        return bool(status.get("observedGeneration")) and "reason" not in status and status["active"] == jobs[kind][0]

    site.start_manager()
    site.until(lambda: all(map(is_taken_over, jobs)) and len(running(site)) == workers)
    assert running(site) <= before  # Sedna's manager sometimes creates duplicates


@pytest.mark.parametrize(
    ("kind", "stage", "restart"),
    [
        ("IncrementalLearningJob", "train", True),
        ("IncrementalLearningJob", "eval", False),
        ("IncrementalLearningJob", "idle", True),
        ("LifelongLearningJob", "train", False),
        ("LifelongLearningJob", "idle", False),
    ],
)
def test_the_next_round_has_the_next_number_and_only_new_samples(
    real_site: Site, kind: str, stage: str, restart: bool
) -> None:
    site = real_site
    site.start_go_manager()
    job = LearningJob(site, kind)

    def switch(at: str, state: str) -> None:
        job.reach(state)
        if at != stage:
            return
        site.until(lambda: site.status("Dataset", "samples").get("numberOfSamples"))
        worker = job.worker("inference" if stage == "idle" else stage)["metadata"]["uid"]
        site.stop_manager()
        site.edit(kind, "job", **HARMLESS_EDIT)
        site.start_manager()
        if restart:
            job.node.restart()
        site.until(lambda: data_of(newest(job.conditions(), "Train", "Waiting")) and job.node.knows(job.key))
        assert job.state() == state
        assert worker in running(site)

    switch("train", "Train/Running")
    job.train()
    switch("eval", "Eval/Running")
    job.evaluate()
    switch("idle", "Train/Waiting")
    job.add_samples()
    job.reach("Train/Running")
    assert job.round() == 2
    first, second = (job.node.path(f"/output/data/train/{n}/data.txt").read_text().splitlines() for n in (1, 2))
    assert len(second) == 16
    assert not set(first) & set(second)
    assert any("/output/train/1/" in value for value in job.environment("train").values())
    assert len(running(site, "inference")) == 1


@pytest.mark.parametrize("state", ["Eval/Waiting", "Deploy/Waiting", "Deploy/Ready"])
def test_the_round_in_progress_is_evaluated_on_its_samples_and_replaces_the_model_file(
    real_site: Site, state: str
) -> None:
    """The local controller has taken its step, but Sedna's manager has not stored what followed."""
    site = real_site
    site.start_go_manager()
    deploy = {"template": template(), "model": {"name": "deployed"}, "hardExampleMining": {"name": "IBT"}}
    # Under Sedna's manager, only a metric with an index triggers a deployment.
    job = LearningJob(site, deploySpec={**deploy, "trigger": trigger("precision_delta[0]", 0.1)})
    job.train()
    job.reach("Eval/Running")
    if state != "Eval/Waiting":
        job.evaluate()
        job.reach("Train/Waiting")
    site.stop_manager()
    assert job.node.path("/models/deployed/model.pb").read_text() == "deployed"
    states = [f"{condition['stage']}/{condition['type']}" for condition in job.conditions()]
    status = {"conditions": job.conditions()[: states.index(state) + 1]}
    site.client.resource(API_VERSION, job.kind).patch("default/job", {"status": status}, subresource="status")
    site.start_manager()
    if state == "Eval/Waiting":
        job.evaluate()
    job.reach("Train/Waiting")
    assert len(job.node.path("/output/data/eval/1/data.txt").read_text().split()) == 4
    assert job.node.path("/models/deployed/model.pb").read_text() == "model of round 1"


@pytest.mark.parametrize("kind", ["IncrementalLearningJob", "LifelongLearningJob"])
def test_an_idle_job_goes_back_to_sedna_with_its_round_and_its_samples(real_site: Site, kind: str) -> None:
    site = real_site
    site.start_manager()
    job = LearningJob(site, kind)
    job.train()
    job.evaluate()
    job.reach("Train/Waiting")
    site.stop_manager()
    base = data_of(job.conditions()[-1])
    annotations = {"sedna.io/rounds": str(base["round"]), "sedna.io/number-of-samples": str(base["samples"])}
    site.client.resource(API_VERSION, kind).patch("default/job", {"metadata": {"annotations": annotations}})
    job.add_samples()
    job.node.restart()
    site.start_go_manager()
    job.reach("Train/Running")
    assert job.round() == 2
    assert job.node.path("/output/data/train/2/data.txt").read_text().split()[0] == "20.jpg"
    assert any("/output/train/1/" in value for value in job.environment("train").values())


def test_a_result_that_is_reported_between_the_two_managers_counts(real_site: Site) -> None:
    real_site.start_go_manager()
    job = LearningJob(real_site, hot=True)
    job.reach("Train/Running")
    before = running(real_site, "inference")
    with job.node.outage():
        real_site.stop_manager()
        job.node.report(job.key, "train", "completed", job.write_model())
    real_site.edit(job.kind, "job", **HARMLESS_EDIT)
    real_site.start_manager()
    job.reach("Eval/Running")
    assert job.round() == 1
    assert running(real_site, "inference") & before
