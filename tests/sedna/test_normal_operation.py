"""What each kind does together with local controllers when its workers behave."""

from __future__ import annotations

import pytest
from edge_site import DATA, LearningJob, Site

from pysedna.edge.stages import newest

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


def test_the_workers_of_these_scenarios_also_satisfy_the_go_manager(real_site: Site) -> None:
    real_site.start_go_manager()
    job = LearningJob(real_site)
    job.train()
    job.evaluate()
    real_site.until(lambda: newest(job.conditions(), "Deploy", "Ready"))
