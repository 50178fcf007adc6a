"""Findings as `pysedna status` prints them."""

import time

import pytest
from msgspec.structs import replace

from pysedna.sedna.status.diagnose import diagnose
from pysedna.sedna.status.snapshot import Finding, Snapshot
from pysedna.sedna.status.text import describe, duration
from tests.sedna.status import snapshots


def text(snapshot: Snapshot, width: int = 80) -> str:
    now = time.time()
    return describe(snapshot, diagnose(snapshot, now), now, width)


def test_the_text_shows_problems_and_advice() -> None:
    assert text(snapshots.plant(10)).split("\n\n")[:3] == [
        "3 of 10 jobs need attention.",
        "Aggregator of bearing-noise-1 keeps crashing (4 min)\n"
        "  pod bearing-noise-1-aggregator: container train keeps exiting with code 137\n"
        "  (OOMKilled) (5 restarts)\n"
        "  Affects FederatedLearningJob body/bearing-noise-1 (CrashLoopBackOff for 4 min)\n"
        "  The container ran out of memory. Raise its memory limit, or make the batches\n"
        "  smaller.\n"
        "  $ kubectl logs bearing-noise-1-aggregator -n body -c train --previous",
        "Model bubble-net-v3 does not exist in assembly (12 min)\n"
        "  Affects FederatedLearningJob assembly/weld-seams-0 (ModelNotFound for 12 min)\n"
        "  Create the Model. The workers start as soon as it exists.\n"
        "  $ kubectl get model -n assembly",
    ]


def test_a_healthy_cluster_takes_one_line() -> None:
    calm = snapshots.plant(10, calm=True)
    assert text(calm) == "Nothing is wrong. 10 jobs: 9 running, 1 succeeded."
    assert text(replace(calm, jobs=())) == "Nothing is wrong. There are no jobs."


def test_many_jobs_are_counted() -> None:
    plant = snapshots.plant(12, calm=True)
    many = Finding("id", "Broken", "", "Repair it.", ("true",), "", jobs=tuple(job.id for job in plant.jobs))
    assert f"{plant.jobs[9].name}, 2 more" in describe(plant, [many], 0.0, 2000)


def test_names_cannot_control_the_terminal() -> None:
    printed = text(snapshots.hostile())
    assert "\x1b" not in printed
    assert "\u202e" not in printed


@pytest.mark.parametrize(
    ("seconds", "shown"), [(-5, "0 s"), (59, "59 s"), (61, "1 min"), (7200, "2 h"), (172800, "2 days")]
)
def test_a_duration_has_one_unit(seconds: float, shown: str) -> None:
    assert duration(seconds) == shown


def test_the_headline_does_not_deny_an_old_failure() -> None:
    calm = snapshots.plant(10, calm=True)
    failed = replace(calm.jobs[0], state="failed")
    assert text(replace(calm, jobs=(failed,))) == "No job needs attention. 1 job: 1 failed."
