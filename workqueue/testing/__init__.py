"""Tools for testing work queues and the code that uses them.

`~pysedna.testing.FakeClock` is a clock that moves only when the test advances it. `queue_machine` checks that a queue
behaves like `~workqueue.WorkQueue`, and calls the queue through a `QueueAdapter`. Only `queue_machine` and `RuleBroken`
need Hypothesis, which is imported when one of them is first used.

To check a subclass of `~workqueue.WorkQueue`, install ``hypothesis``, and run this file with pytest or unittest. For a
subclass of `~workqueue.AsyncWorkQueue`, use `AsyncWorkQueueAdapter`.

.. code-block:: python

    from workqueue import WorkQueue
    from workqueue.testing import WorkQueueAdapter, queue_machine

    class MyQueue(WorkQueue[int]):
        pass  # your changes

    TestMyQueue = queue_machine(  # the two ages must be equal
        lambda: WorkQueueAdapter(MyQueue, max_priority_age=6), max_priority_age=6
    ).TestCase

Any other queue needs its own adapter, with at least `add`, `get`, `done` and `shut_down`. `QueueCapabilities` turns off
the features that a queue lacks:

.. code-block:: python

    from workqueue.testing import QueueAdapter, QueueCapabilities, queue_machine

    class SmallQueue:
        def __init__(self):
            self.ready, self.running, self.pending = [], set(), set()
            self.closed = False

        def put(self, item):
            if self.closed or item in self.ready:
                return
            if item in self.running:
                self.pending.add(item)
            else:
                self.ready.append(item)

        def take(self):
            item = self.ready.pop(0)
            self.running.add(item)
            return item

        def finish(self, item):
            self.running.remove(item)
            if item in self.pending:
                self.pending.remove(item)
                self.ready.append(item)

    class SmallQueueAdapter(QueueAdapter):
        def __init__(self):
            self.queue = SmallQueue()

        def add(self, item, priority):
            self.queue.put(item)

        def get(self, limit):
            if self.queue.ready:
                return [self.queue.take()]
            return None if self.queue.closed else []

        def done(self, item):
            try:
                self.queue.finish(item)
            except KeyError:
                return False
            return True

        def shut_down(self):
            self.queue.closed = True

    capabilities = QueueCapabilities(
        priorities=False,
        delays=False,
        rate_limits=False,
        cancel=False,
        batches=False,
        blocking=False,
        drain=False,
    )
    TestSmallQueue = queue_machine(SmallQueueAdapter, capabilities=capabilities).TestCase

To see a failure, replace ``self.pending.add(item)`` with ``self.ready.append(item)``. Hypothesis shortens the sequence
of calls that fails. In the report, ``get(1) -> [0]`` means that a request for one item returned the item 0:

.. code-block:: text

    RuleBroken: 0 was handed out to two workers at once

    Steps, of which the last one failed:
       1  t=0  add(0)
       2  t=0  get(1) -> [0]
       3  t=0  add(0)
       4  t=0  get(1) -> [0]
    Expected state:
    0 to be handed out once more, priority 0
    0 in process since t=0, priority 0
"""

from typing import TYPE_CHECKING

from workqueue.testing.adapter import Call, QueueAdapter, QueueCapabilities
from workqueue.testing.adapters import AsyncWorkQueueAdapter, WorkQueueAdapter
from workqueue.testing.clock import FakeClock

if TYPE_CHECKING:
    from workqueue.testing.machine import RuleBroken, queue_machine

__all__ = [
    "AsyncWorkQueueAdapter",
    "Call",
    "FakeClock",
    "QueueAdapter",
    "QueueCapabilities",
    "RuleBroken",
    "WorkQueueAdapter",
    "queue_machine",
]

_NEED_HYPOTHESIS = ("RuleBroken", "queue_machine")


def __getattr__(name: str) -> object:
    """Import the state machine on first access, so that the other names work without Hypothesis."""
    if name not in _NEED_HYPOTHESIS:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    try:
        from workqueue.testing import machine
    except ModuleNotFoundError as error:
        raise ModuleNotFoundError(f"{name} needs hypothesis: run pip install hypothesis", name=error.name) from error
    return getattr(machine, name)


def __dir__() -> list[str]:
    return [*globals(), *_NEED_HYPOTHESIS]
