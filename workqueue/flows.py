"""The order of the ready items that have the same priority. Pure, like `workqueue.core`, which uses this module.

A queue without a `flow` function keeps these items in a `Fifo`. A queue with a `flow` function keeps them in a
`FairQueue`, in which *flows*, such as namespaces, share the workers' time. The rule is a form of fair queuing with a
virtual time. The API server's Priority and Fairness shares its own capacity among flows in a similar way.

Each priority has its own `FairQueue`, which counts the worker time that each flow has used. `get` gives the next *turn*
to the flow with the least time, and `done` adds the duration of the run to that time. The times of all flows are reset
when no item of their priority is ready, so that a flow does not pay for runs that kept nobody waiting.
"""

import heapq
from collections import OrderedDict
from collections.abc import Hashable
from dataclasses import dataclass, field

TURN_COST = 0.003
"""Seconds that a flow is charged for each of its turns, in addition to the duration of the run.

Without this cost, a stream of new flows would keep the virtual time from advancing, and an older flow would starve.
"""
MAX_FIRST_CHARGE = 30.0
"""Seconds that a flow is charged at most for a run, unless an earlier run of the flow has taken longer.

Without this limit, one run that hung for an hour would stall its flow until each other flow had worked for an hour.
The limit rises to the flow's longest run, because a flow whose runs are all that slow must pay for them in full.
"""


class Fifo[T]:
    """Items in the order in which they were added. It has the methods of `FairQueue`, and ignores the flows."""

    def __init__(self) -> None:
        self._items: OrderedDict[T, None] = OrderedDict()

    def __len__(self) -> int:
        return len(self._items)

    def add(self, item: T, flow: Hashable) -> None:
        """Put `item` behind all other items."""
        self._items[item] = None

    def remove(self, item: T, flow: Hashable) -> None:
        """Remove `item`."""
        del self._items[item]

    def take_turn(self) -> T:
        """Return the first item, without removing it."""
        return next(iter(self._items))

    def charge(self, flow: Hashable, seconds: float) -> None:
        """Do nothing, because the order does not depend on the duration of runs."""


@dataclass(slots=True)
class _Flow[T]:
    used: float  # seconds of worker time, counted from the virtual time at which the flow appeared
    charge_limit: float = MAX_FIRST_CHARGE
    items: OrderedDict[T, None] = field(default_factory=OrderedDict)


class FairQueue[T]:
    """Items in flows. The flow that has used the least worker time is next, and equals take turns.

    The *virtual time* is the time that the most recently served flow had used when its turn came. A new flow starts one
    turn after the virtual time, so a flow earns no credit by being idle. A flow without items is forgotten only when
    its turn comes, so a flow cannot cancel its debt by leaving and coming back.
    """

    def __init__(self) -> None:
        self._flows: dict[Hashable, _Flow[T]] = {}
        # One entry for each flow: the used time, a number that orders equals, and the flow's key. `charge` does not
        # update the heap, so the time in an entry can be too low. `take_turn` corrects an entry that reaches the top.
        self._heap: list[tuple[float, int, Hashable]] = []
        self._virtual_time = 0.0
        self._appeared = 0
        self._size = 0

    def __len__(self) -> int:
        return self._size

    def add(self, item: T, flow: Hashable) -> None:
        """Put `item` behind the other items of its flow."""
        self._find_or_start(flow).items[item] = None
        self._size += 1

    def remove(self, item: T, flow: Hashable) -> None:
        """Remove `item` from its flow."""
        del self._flows[flow].items[item]
        self._size -= 1

    def take_turn(self) -> T:
        """Charge the flow that is next for one turn, and return its first item, without removing the item."""
        while True:
            used, number, key = self._heap[0]
            flow = self._flows[key]
            if used < flow.used:
                heapq.heapreplace(self._heap, (flow.used, number, key))
            elif not flow.items:
                heapq.heappop(self._heap)
                del self._flows[key]
            else:
                self._virtual_time = used
                flow.used += TURN_COST
                return next(iter(flow.items))

    def charge(self, flow: Hashable, seconds: float) -> None:
        """Charge `flow` for a run that has taken `seconds`."""
        charged = self._find_or_start(flow)
        if seconds > charged.charge_limit:
            seconds, charged.charge_limit = charged.charge_limit, seconds
        charged.used += seconds

    def _find_or_start(self, key: Hashable) -> _Flow[T]:
        flow = self._flows.get(key)
        if flow is None:
            flow = self._flows[key] = _Flow(self._virtual_time + TURN_COST)
            self._appeared += 1
            heapq.heappush(self._heap, (flow.used, self._appeared, key))
        return flow
