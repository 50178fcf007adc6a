"""Random pods run out of memory. At least 19 of 20 trials must end in order, and the agent must report the others.

``E2E_TRIALS`` is the number of trials. Every six of them cover each kind of growth, with and without ``kubeReserved``.
The verdict comes from the kernel's log and the statuses of the pods, never from the agent.
"""

import math
import os
import random
import sys
from dataclasses import dataclass, replace

import pytest

from tests.e2e.agent import allow_evictions, install_agent
from tests.e2e.hogs import RESERVED, Hog, Hogs
from tests.e2e.node import Node, until

SEEDS = range(int(os.environ.get("E2E_TRIALS", "3")))


@dataclass(frozen=True, slots=True)
class Trial:
    seed: int
    reserved: int
    growth: str
    grower: Hog
    """Grows until it ends. There is always a more important pod, which must survive."""
    others: list[Hog]

    def __str__(self) -> str:
        return f"{self.seed}-{self.growth}-reserved{self.reserved}"


def draw(seed: int) -> Trial:
    generator = random.Random(seed)
    priorities = sorted(generator.sample(range(-100, 200), generator.randint(3, 4)))
    sizes = [*(generator.choice([5, 20, 50]) for _ in priorities[:-1]), generator.choice([50, 150, 300])]
    pods = [
        Hog(f"at{priority}", priority, generator.choice(["BestEffort", "Burstable", "Guaranteed"]), mib)
        for priority, mib in zip(priorities, sizes, strict=True)
    ]
    grower = pods.pop(generator.randrange(len(pods) - 1))
    grower = replace(grower, qos_class=generator.choice(["BestEffort", "Burstable"]))  # no limit of its own
    generator.shuffle(pods)
    return Trial(seed, (RESERVED, 0)[seed % 2], ("fast", "leak", "new")[seed % 3], grower, pods)


def out_of_order(ends: list[str], pods: list[Hog]) -> list[str]:
    """The victims that ended while a less important pod was running. Other processes count as most important."""
    running = {pod.name: pod.priority for pod in pods}
    return [name for name in ends if running.pop(name, math.inf) > min(running.values(), default=math.inf)]


@pytest.fixture(scope="module")
def in_order(node: Node) -> dict[str, bool]:
    """The results of the trials so far."""
    install_agent(node, "eviction")
    return {}


@pytest.mark.parametrize("trial", sorted(map(draw, SEEDS), key=lambda trial: -trial.reserved), ids=str)
def test_a_trial_ends_in_order_or_is_reported(
    trial: Trial, node: Node, hogs: Hogs, in_order: dict[str, bool], capsys: pytest.CaptureFixture[str]
) -> None:
    in_order[str(trial)] = False
    node.reserve(trial.reserved)
    pods = [trial.grower, *trial.others]
    allow_evictions(node, sum(pod.priority <= trial.grower.priority for pod in pods))
    if trial.growth == "new":
        hogs.start(*trial.others)
        hogs.start_unlimited(trial.grower)
    elif trial.growth == "leak":
        hogs.start(*pods)
        hogs.leak(trial.grower)
    else:
        hogs.start(*pods)
        hogs.grow(trial.grower.name)
    ends = hogs.ends_until(trial.grower.name)
    assert {pod.name for pod in pods} - hogs.running() <= ends.keys(), "a pod has ended for another reason"
    wrong = out_of_order(list(ends), pods)
    with capsys.disabled():
        verdict = "OUT OF ORDER" if wrong else "in order"
        print(f"({', '.join(map(' '.join, ends.items()))}: {verdict}) ", end="", file=sys.stderr, flush=True)
    in_order[str(trial)] = not wrong
    if wrong:
        until(lambda: "although" in str(hogs.reports(wrong[0])), f"{wrong[0]} is reported as out of order")


def test_at_most_one_of_twenty_trials_is_out_of_order(in_order: dict[str, bool]) -> None:
    if len(in_order) < len(SEEDS):
        pytest.skip("not all trials have run")
    failed = [trial for trial, success in in_order.items() if not success]
    assert len(failed) <= math.ceil(len(SEEDS) / 20)


@pytest.mark.parametrize(
    ("ends", "wrong"),
    [("low mid high", ""), ("low", ""), ("mid low", "mid"), ("low high mid", "high"), ("low kubelet mid", "kubelet")],
)
def test_a_victim_is_out_of_order_if_a_less_important_pod_still_ran(ends: str, wrong: str) -> None:
    assert out_of_order(ends.split(), [Hog("high", 150), Hog("low", -80), Hog("mid", 0)]) == wrong.split()
