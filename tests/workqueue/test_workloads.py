"""Whole workloads on a fake clock: how long each group of items waits while the workers cannot catch up.

Priorities, flows and ageing pull in different directions, so a change that helps one workload can stall another. Each
row has a bound for every group of its items. Try a change of the queue's order against all rows.
"""

from __future__ import annotations

import heapq
import math
from collections import Counter, defaultdict, deque
from dataclasses import dataclass
from statistics import median

import pytest

from workqueue import WorkQueue
from workqueue.testing import FakeClock

HOUR, POLL, LOW = 3600.0, 30.0, -100


@dataclass(eq=False)
class Item:
    group: str
    flow: int
    seconds: float  # the duration of a run
    priority: int = 0
    arrives: float = 0.0
    polls: bool = True
    second_run: float | None = None  # the duration of the second run, if it differs


def polled(
    group: str, objects: int, seconds: float, *, flows: int = 1, priority: int = 0, second_run: float | None = None
) -> list[Item]:
    """Return `objects` items for each flow. Each item is due again `POLL` seconds after its run."""
    return [
        Item(group, flow, seconds, priority, second_run=second_run) for flow in range(flows) for _ in range(objects)
    ]


def edits(per_second: int, seconds: float) -> list[Item]:
    """Return a steady stream of items that run once. It starts after a minute, when a backlog is already old."""
    times = (number / per_second for number in range(60 * per_second, int(HOUR) * per_second))
    return [Item("edits", 0, seconds, arrives=time, polls=False) for time in times]


def simulate(items: list[Item], workers: int) -> dict[str, list[float]]:
    """Run the workers for an hour, and return the waits of each group, including those that have not ended."""
    clock = FakeClock()
    queue = WorkQueue[Item](clock=clock, flow=lambda item: (item.group, item.flow))
    start, arrivals = clock.now(), deque(sorted(items, key=lambda item: item.arrives))
    running: list[tuple[float, int, Item]] = []
    due: dict[Item, float] = {}
    waits, runs, started = defaultdict[str, list[float]](list), Counter[Item](), 0
    while (now := clock.now()) < start + HOUR:
        while arrivals and start + arrivals[0].arrives <= now:
            queue.add(item := arrivals.popleft(), priority=item.priority)
            due[item] = now
        while running and running[0][0] <= now:
            if (item := heapq.heappop(running)[2]).polls:
                queue.add_after(item, POLL)
                due[item] = now + POLL
            queue.done(item)
        while len(running) < workers and len(queue):
            item, started = queue.get(), started + 1
            runs[item] += 1
            waits[item.group].append(now - due.pop(item))
            seconds = item.second_run if runs[item] == 2 and item.second_run else item.seconds
            heapq.heappush(running, (now + seconds, started, item))
        next_time = min(
            start + (arrivals[0].arrives if arrivals else HOUR),
            running[0][0] if running else math.inf,
            queue.next_due() if len(running) < workers else math.inf,
        )
        clock.advance(max(next_time - now, 1e-9))  # rounding must not leave the clock just short of the next event
    for item, time in due.items():
        waits[item.group].append(max(now - time, 0.0))
    return waits


# The name of a workload: its items, its workers, and for each group the bounds of the median and the longest wait.
WORKLOADS: dict[str, tuple[list[Item], int, dict[str, tuple[float, float]]]] = {
    "edits beside a backlog of 10 s runs": (
        polled("slow", 200, 10) + edits(2, 0.02),
        1,
        {"slow": (1700, 2500), "edits": (15, 35)},
    ),
    "fast polls beside a backlog of 10 s runs": (
        polled("slow", 200, 10) + polled("fast", 300, 0.02),
        1,
        {"slow": (1700, 2700), "fast": (20, 35)},
    ),
    "many edits beside a backlog of 2 s runs": (
        polled("slow", 200, 2) + edits(5, 0.05),
        1,
        {"slow": (600, 650), "edits": (3, 6)},
    ),
    "edits beside a backlog of low priority": (
        polled("slow", 200, 10, priority=LOW) + edits(2, 0.02),
        1,
        {"slow": (1700, 2500), "edits": (15, 35)},
    ),
    "edits beside timeouts on 16 workers": (
        polled("slow", 500, 30) + edits(10, 0.05),
        16,
        {"slow": (1100, 1200), "edits": (30, 65)},
    ),
    "50 slow and 50 fast flows": (
        polled("slow", 4, 10, flows=50) + polled("fast", 4, 0.02, flows=50),
        4,
        {"slow": (550, 700), "fast": (110, 200)},
    ),
    "one large flow among 50 small flows": (
        polled("large", 100, 0.2) + polled("small", 4, 0.2, flows=50),
        1,
        {"large": (160, 230), "small": (20, 55)},
    ),
    "one slow run among 200 busy flows": (
        polled("once", 1, 0.2, second_run=30) + polled("rest", 1, 0.2, flows=200),
        1,
        {"once": (40, 45), "rest": (15, 80)},
    ),
    "one slow object among 200 busy flows": (
        polled("slow", 1, 10) + polled("rest", 1, 0.2, flows=200),
        1,
        {"slow": (40, 45), "rest": (25, 65)},
    ),
    "a slow backlog and a large flow among 50 small flows": (
        polled("slow", 20, 10) + polled("large", 100, 0.2) + polled("small", 4, 0.2, flows=50),
        1,
        {"slow": (620, 650), "large": (630, 660), "small": (50, 100)},
    ),
    "a low priority below polls that fill the worker": (
        polled("high", 300, 0.2) + polled("low", 100, 0.2, priority=LOW),
        1,
        {"high": (50, 75), "low": (160, 270)},
    ),
    "many edits beside 2 min runs of low priority": (
        polled("slow", 20, 120, priority=LOW) + edits(2, 0.15),
        1,
        {"slow": (2000, 3400), "edits": (150, 360)},
    ),
    "many edits beside a backlog of 2 min runs": (
        polled("slow", 20, 120) + edits(2, 0.15),
        1,
        {"slow": (2000, 3400), "edits": (150, 360)},
    ),
    "slow edits beside timeouts on 16 workers": (
        polled("slow", 500, 30) + edits(4, 1),
        16,
        {"slow": (1400, 1500), "edits": (30, 65)},
    ),
    "a low priority with one run that hangs for half an hour": (
        polled("high", 600, 0.4)
        + polled("hangs", 1, 0.4, priority=LOW, second_run=1800)
        + polled("low", 20, 0.4, priority=LOW),
        2,
        {"high": (120, 270), "hangs": (120, 270), "low": (120, 270)},
    ),
}


@pytest.mark.parametrize("name", WORKLOADS)
def test_no_group_of_items_waits_longer_than_its_bound(name: str) -> None:
    items, workers, bounds = WORKLOADS[name]
    waits = {group: (median(each), max(each)) for group, each in simulate(items, workers).items()}
    assert waits.keys() == bounds.keys()
    for group, (typical, longest) in waits.items():
        assert typical <= bounds[group][0], waits
        assert longest <= bounds[group][1], waits
