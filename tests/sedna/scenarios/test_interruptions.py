"""No sample is lost or used twice when a node is interrupted. Only Sedna's local controller writes them to files."""

import pytest

from tests.sedna.scenarios.edge_site import LearningJob, Site

pytestmark = pytest.mark.slow


def samples(job: LearningJob, stage: str) -> list[int]:
    """The numbers of the samples that the worker of a stage gets."""
    job.reach(f"{stage}/Running")
    return [int(name.removesuffix(".jpg")) for name in job.node.path(job.input(stage)["dataURL"]).read_text().split()]


def test_one_training_gets_all_samples_that_arrived_while_the_manager_was_away(real_site: Site) -> None:
    real_site.start_manager()
    job = LearningJob(real_site, "LifelongLearningJob")
    real_site.until(lambda: job.node.knows(job.key))
    real_site.stop_manager()
    job.add_samples()
    real_site.until(job.node.path("/output/data/train/2/data.txt").exists)
    real_site.start_manager()
    assert samples(job, "Train") == list(range(32))
    assert job.round() == 1


@pytest.mark.parametrize("kind", ["IncrementalLearningJob", "LifelongLearningJob"])
def test_a_round_survives_a_restart_of_the_node_after_each_worker(real_site: Site, kind: str) -> None:
    real_site.start_manager()
    job = LearningJob(real_site, kind)
    job.train()
    job.node.restart()
    assert samples(job, "Eval") == list(range(16, 20))
    job.evaluate()
    job.node.restart()
    job.reach("Train/Waiting")
    assert job.input("Deploy")["models"]
