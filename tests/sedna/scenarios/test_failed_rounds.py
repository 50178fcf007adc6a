"""Learning jobs keep their good models, and local controllers stay alive, when workers fail and nodes are cut off."""

import time

import pytest

from informers import ObjectKey
from pysedna.sedna.jobs.learning.edge_controller import CHECK_SECONDS, RESULT_SECONDS
from tests.sedna.scenarios.edge_site import LearningJob, Site

pytestmark = pytest.mark.slow


def complete_round(job: LearningJob) -> None:
    """Play a round, during which the samples for the next one arrive."""
    job.train()
    job.reach("Eval/Running")
    job.add_samples()
    job.evaluate()


def test_a_round_that_fails_starts_again_from_the_last_good_model(site: Site) -> None:
    job = LearningJob(site)
    complete_round(job)
    job.finish("train")
    job.node.restart()
    job.reach("Train/Running")
    assert job.environment("train")["BASE_MODEL_URL"].endswith("/output/train/1/model.pb")


# `tests/sedna/jobs/test_learning_recovery.py` has the following scenarios for the simulation, on a clock that does not
# wait.


@pytest.fixture
def real(real_site: Site) -> Site:
    real_site.start_manager()
    return real_site


@pytest.mark.parametrize(
    ("kind", "variable"), [("IncrementalLearningJob", "BASE_MODEL_URL"), ("LifelongLearningJob", "CLOUD_KB_INDEX")]
)
def test_neither_a_failed_evaluation_nor_an_empty_result_changes_the_base(real: Site, kind: str, variable: str) -> None:
    job = LearningJob(real, kind)
    complete_round(job)
    job.train()
    for stage, status in (("eval", "failed"), ("train", "completed")):
        job.finish(stage, status=status)
        job.reach("Train/Running")
        assert "/output/train/1/" in job.environment("train")[variable]


def test_an_initial_model_in_a_new_format_is_trained_from_the_start(real: Site) -> None:
    job = LearningJob(real)
    job.train()
    job.evaluate()
    job.reach("Train/Waiting")
    real.edit("Model", "initial", format="onnx")
    job.add_samples()
    job.reach("Train/Running")
    assert job.environment("train")["BASE_MODEL_URL"].endswith("/models/initial/model.pb")
    assert job.round() == 2


def test_a_node_survives_starting_two_trainings_while_it_is_cut_off(real: Site) -> None:
    job = LearningJob(real)
    real.until(lambda: job.node.knows(job.key))
    with job.node.outage():
        real.until(job.node.path("/output/data/train/1/data.txt").exists)
        job.add_samples()
        real.until(job.node.path("/output/data/train/2/data.txt").exists)
    job.train()
    job.reach("Eval/Running")


def test_a_result_counts_after_a_long_outage(real: Site) -> None:
    job = LearningJob(real)
    job.reach("Train/Running")
    pod = ObjectKey(job.key.namespace, job.worker("train")["metadata"]["name"])
    with job.node.outage():
        job.node.report(job.key, "train", "completed", job.write_model())
        real.client.resource("v1", "Pod").patch(pod, {"status": {"phase": "Succeeded"}}, subresource="status")
        end = time.monotonic() + RESULT_SECONDS + 2 * CHECK_SECONDS
        real.until(lambda: time.monotonic() > end or job.state() != "Train/Running")
    job.reach("Eval/Running")


def test_with_files_on_the_node_each_deployment_replaces_a_worker_that_asks_for_hot_updates(real: Site) -> None:
    def workers() -> set[str]:
        return {
            pod["metadata"]["uid"] for pod in real.pods("-inference-") if "-download-" not in pod["metadata"]["name"]
        }

    job = LearningJob(real, hot=True)
    for number in (1, 2):
        old = real.until(workers, "the inference worker runs")
        complete_round(job)
        real.until(lambda old=old: workers() - old, "the inference worker is replaced")
        assert job.node.path("/models/deployed/model.pb").read_text() == f"model of round {number}"
