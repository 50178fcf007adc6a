"""The story's checks can fail: somebody does what a wrong controller would do, and the step that is played notices."""

import io
import itertools
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from unittest import mock

import pytest
from rich.console import Console

from informers import NotFoundError
from pysedna.sedna.demo import DemoOptions, StepFailed, run_demo, story
from pysedna.sedna.demo.history import History, is_running
from pysedna.sedna.demo.objects import JOB
from pysedna.sedna.demo.story import Step, Story
from tests.support.waiting import TIMEOUT

type Sabotage = Callable[[Story], None]


def delete_trainer(told: Story) -> None:
    told.resource("Pod").delete(told.key(f"{JOB}-train-0"))


def delete_cloud_pods(told: Story) -> None:
    for pod in told.recorder.query(lambda seen: seen.live("Pod", story.CLOUD_LABELS)):
        told.resource("Pod").delete(pod.key)


def delete_new_dataset(told: Story) -> None:
    told.resource("Dataset").delete(told.key(story.NEW_DATASET))


def create_surplus_trainer_for_a_moment(told: Story) -> None:
    pods = told.resource("Pod")
    copy = pods.get(told.key(f"{JOB}-train-0")).to_dict()
    kept = {name: copy["metadata"][name] for name in ("namespace", "labels", "ownerReferences")}
    pods.create({"metadata": {"name": "surplus", **kept}, "spec": copy["spec"]})
    with suppress(NotFoundError):  # the manager deletes it too
        pods.delete(told.key("surplus"), grace_period=0)
    told.wait_for("the surplus pod to be gone", lambda seen: seen.get("Pod", "surplus") is None)


def count_running(seen: History) -> int:
    return sum(is_running(pod) for pod in seen.live("Pod"))


def sabotaged(play: Callable[[Story], str], when: str, what: Sabotage, complaint: str) -> Step:
    """A step that is disturbed when it says `when`, and passes if it complains of that."""

    def play_disturbed(told: Story) -> str:
        told = replace(told, timeout=TIMEOUT)

        def note(text: str) -> None:
            told.note(text)
            if when in text:
                what(told)

        with pytest.raises(StepFailed, match=complaint):
            play(replace(told, note=note))
        if play is not story.children_are_collected:
            told.wait_for("everything to run again", lambda seen: count_running(seen) == 5)
        return "noticed"

    return Step(f"{play.__name__} with {what.__name__}", play_disturbed)


def start_on_a_slow_machine(told: Story) -> str:
    """Slowness is not a wrong turn."""
    told = replace(told, timeout=TIMEOUT)
    story.everything_runs(told)
    with mock.patch.object(told.recorder, "seconds", itertools.count(step=2).__next__):
        return story.trainer_is_deleted(told)


@pytest.mark.slow
def test_each_fault_is_noticed_by_the_step_in_which_it_occurs() -> None:
    untouched = "unexpected changes: .*"
    steps = (
        Step("start on a slow machine", start_on_a_slow_machine),
        sabotaged(story.service_is_damaged, "deleting deployment", delete_cloud_pods, f"{untouched}-cloud-"),
        sabotaged(story.specs_are_edited, "labels and status only", delete_trainer, f"{untouched}train-0"),
        sabotaged(
            story.edge_node_is_cut_off,
            "reconnecting",
            delete_new_dataset,
            "waited .* s for (edge-1 to receive the new dataset|the status of dataset)",
        ),
        sabotaged(
            story.manager_dies,
            "became leader after",
            delete_trainer,
            f"found .*'{JOB}-train-0': 1|{untouched}train-0|expected the workers of the job",
        ),
        sabotaged(
            story.children_are_collected,
            "deleting FederatedLearningJob",
            create_surplus_trainer_for_a_moment,
            "surplus was created at .* while surface-defects-train-0 ran the same worker",
        ),
    )
    output = io.StringIO()
    options = DemoOptions(step_timeout=20)  # remains only for the edge node, one of whose waits must fail
    code = run_demo(options, Console(file=output), steps=steps)
    assert code == 0, output.getvalue()
