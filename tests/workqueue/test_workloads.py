"""Whole workloads on a fake clock: how long each group of items waits while the workers cannot catch up.

Priorities, flows and ageing pull in different directions, so a change that helps one workload can stall another. Each
row has a bound for every group of its items, and for comparison the waits in a plain FIFO, such as the queue of
client-go. Try a change of the queue's order against all rows.
"""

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


def batches(objects: int, seconds: float) -> list[Item]:
    """Return a batch of items for every ten minutes. Each item runs once."""
    return [
        Item("batches", 0, seconds, arrives=time, polls=False)
        for time in range(300, int(HOUR), 600)
        for _ in range(objects)
    ]


def simulate(items: list[Item], workers: int, *, is_fifo: bool = False) -> dict[str, list[float]]:
    """Run the workers for an hour, and return the waits of each group, including those that have not ended."""
    clock = FakeClock()
    queue = WorkQueue[Item](clock=clock, flow=None if is_fifo else lambda item: (item.group, item.flow))
    start, arrivals = clock.now(), deque(sorted(items, key=lambda item: item.arrives))
    running: list[tuple[float, int, Item]] = []
    due: dict[Item, float] = {}
    waits, runs, started = defaultdict[str, list[float]](list), Counter[Item](), 0
    while (now := clock.now()) < start + HOUR:
        while arrivals and start + arrivals[0].arrives <= now:
            queue.add(item := arrivals.popleft(), priority=0 if is_fifo else item.priority)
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


type Waits = dict[str, tuple[float, float]]  # for each group, the median and the longest wait

# The name of a workload: its items, its workers, the bounds of the waits, and the waits in a plain FIFO.
WORKLOADS: dict[str, tuple[list[Item], int, Waits, Waits]] = {
    "edits beside a backlog of 10 s runs": (
        polled("slow", 200, 10) + edits(2, 0.02),
        1,
        {"slow": (1700, 2500), "edits": (15, 35)},
        {"slow": (1394, 2020), "edits": (1770, 2030)},
    ),
    "fast polls beside a backlog of 10 s runs": (
        polled("slow", 200, 10) + polled("fast", 300, 0.02),
        1,
        {"slow": (1700, 2700), "fast": (20, 35)},
        {"slow": (1380, 1990), "fast": (1785, 2006)},
    ),
    "many edits beside a backlog of 2 s runs": (
        polled("slow", 200, 2) + edits(5, 0.05),
        1,
        {"slow": (600, 650), "edits": (3, 6)},
        {"slow": (493, 501), "edits": (498, 503)},
    ),
    "edits beside a backlog of low priority": (
        polled("slow", 200, 10, priority=LOW) + edits(2, 0.02),
        1,
        {"slow": (1700, 2500), "edits": (15, 35)},
        {"slow": (1394, 2020), "edits": (1770, 2030)},
    ),
    "edits beside timeouts on 16 workers": (
        polled("slow", 500, 30) + edits(10, 0.05),
        16,
        {"slow": (1100, 1200), "edits": (30, 65)},
        {"slow": (894, 930), "edits": (909, 937)},
    ),
    "50 slow and 50 fast flows": (
        polled("slow", 4, 10, flows=50) + polled("fast", 4, 0.02, flows=50),
        4,
        {"slow": (550, 700), "fast": (110, 210)},
        {"slow": (461, 490), "fast": (471, 501)},
    ),
    "one large flow among 50 small flows": (
        polled("large", 100, 0.2) + polled("small", 4, 0.2, flows=50),
        1,
        {"large": (35, 80), "small": (30, 55)},
        {"large": (30, 30), "small": (30, 60)},
    ),
    "one slow run among 200 busy flows": (
        polled("once", 1, 0.2, second_run=30) + polled("rest", 1, 0.2, flows=200),
        1,
        {"once": (40, 45), "rest": (15, 80)},
        {"once": (10, 10), "rest": (10, 40)},
    ),
    "one slow object among 200 busy flows": (
        polled("slow", 1, 10) + polled("rest", 1, 0.2, flows=200),
        1,
        {"slow": (40, 45), "rest": (25, 65)},
        {"slow": (10, 10), "rest": (20, 50)},
    ),
    "a slow backlog and a large flow among 50 small flows": (
        polled("slow", 20, 10) + polled("large", 100, 0.2) + polled("small", 4, 0.2, flows=50),
        1,
        {"slow": (450, 460), "large": (460, 490), "small": (55, 100)},
        {"slow": (220, 220), "large": (230, 230), "small": (230, 260)},
    ),
    "a low priority below polls that fill the worker": (
        polled("high", 300, 0.2) + polled("low", 100, 0.2, priority=LOW),
        1,
        {"high": (50, 75), "low": (60, 120)},
        {"high": (50, 60), "low": (50, 80)},
    ),
    "many edits beside 2 min runs of low priority": (
        polled("slow", 20, 120, priority=LOW) + edits(2, 0.15),
        1,
        {"slow": (2000, 3400), "edits": (150, 360)},
        {"slow": (1530, 2529), "edits": (1770, 2613)},
    ),
    "many edits beside a backlog of 2 min runs": (
        polled("slow", 20, 120) + edits(2, 0.15),
        1,
        {"slow": (2000, 3400), "edits": (150, 360)},
        {"slow": (1530, 2529), "edits": (1770, 2613)},
    ),
    "slow edits beside timeouts on 16 workers": (
        polled("slow", 500, 30) + edits(4, 1),
        16,
        {"slow": (1400, 1500), "edits": (30, 65)},
        {"slow": (948, 1189), "edits": (1068, 1200)},
    ),
    "a low priority with one run that hangs for half an hour": (
        polled("high", 600, 0.4)
        + polled("hangs", 1, 0.4, priority=LOW, second_run=1800)
        + polled("low", 20, 0.4, priority=LOW),
        2,
        {"high": (120, 270), "hangs": (120, 270), "low": (120, 270)},
        {"high": (94, 218), "hangs": (94, 120), "low": (94, 218)},
    ),
    "batches beside 200 flows whose polls fill the workers": (
        polled("polls", 2, 0.2, flows=200) + batches(3000, 0.1),
        2,
        {"polls": (25, 50), "batches": (700, 1400)},
        {"polls": (10, 160), "batches": (85, 160)},
    ),
}


@pytest.mark.parametrize("name", WORKLOADS)
def test_no_group_of_items_waits_longer_than_its_bound(name: str) -> None:
    items, workers, bounds, _ = WORKLOADS[name]
    waits = {group: (median(each), max(each)) for group, each in simulate(items, workers).items()}
    assert waits.keys() == bounds.keys()
    for group, (typical, longest) in waits.items():
        assert typical <= bounds[group][0], waits
        assert longest <= bounds[group][1], waits


@pytest.mark.slow
@pytest.mark.parametrize("name", WORKLOADS)
def test_a_plain_fifo_has_the_stated_waits(name: str) -> None:
    items, workers, _, stated = WORKLOADS[name]
    waits = simulate(items, workers, is_fifo=True)
    assert {group: (round(median(each)), round(max(each))) for group, each in waits.items()} == stated
