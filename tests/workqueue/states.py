"""Drives the pure state of a queue."""

from workqueue.core import QueueState


def state(max_priority_age: float | None = None) -> QueueState[str]:
    return QueueState(max_priority_age=max_priority_age)


def take(core: QueueState[str], now: float = 0.0) -> str | None:
    entry = core.take(now)
    return None if entry is None else entry.item


def drain(core: QueueState[str], now: float = 0.0) -> list[str]:
    items = []
    while (item := take(core, now)) is not None:
        items.append(item)
        core.done(item, now)
    return items
