"""`Batching`: decides whether a reflector pauses before it reads more events from a watch. No I/O.

Most of the CPU time for a single event goes into system calls and into waking threads. While the reflector pauses,
events gather in the socket, and are then handled together for about the same cost. This pause is called a *rest*. A
rest delays the events, so a reflector rests only if both of these conditions hold:

- The watch is busy, so that several events arrive during a rest.
- The events would have to wait anyway, because the process is at work and all its work queues are behind. In a
  controller that keeps up, a rest would delay reactions, and the controller would repeat writes that its cache does
  not show yet. A high load alone is no reason to rest, because another thread may cause that load.

A watch also looks busy if each event causes the next event, as in a series of edits and repairs. A rest only stalls
such a chain. So after a rest in which few events have arrived, the reflector observes twice as many events as before,
and only then decides again.
"""

import math
from collections.abc import Callable

PERIOD = 0.05
"""The longest rest, in seconds. Each rest ends when the clock reaches a multiple of this period. So all resting
reflectors of a process wake up at the same moment, and their caches stay close to each other."""
_BUSY = 50.0  # events per second
_AT_WORK = 0.1  # cores; below this load, there is no CPU time worth saving
_SAMPLE, _LARGEST_SAMPLE = 20, 1280  # the events over which the rate and the load are measured


class Batching:
    """Measures the event rate of one watch and the load of the process, and derives the rests from them.

    :param cpu_time: returns the CPU seconds that the process has used; called once for each sample of events
    """

    def __init__(self, cpu_time: Callable[[], float]) -> None:
        self._cpu_time = cpu_time
        self._sample = _SAMPLE
        self._events, self._sampled_at, self._cpu = 0, -math.inf, 0.0
        self._cores = 0.0  # the load during the last sample, or 0 if the watch was not busy
        self._resting_since: float | None = None

    def rest(self, now: float, events: int, *, has_backlog: bool, is_behind: bool) -> float:
        """Return the seconds to rest after a batch of events.

        :param has_backlog: more events are probably waiting already
        :param is_behind: all items in the work queues of the process wait long
        """
        if self._resting_since is not None and not has_backlog:
            self._judge_rest(now - self._resting_since, events)
        self._events += events
        if self._events >= self._sample:
            self._judge_sample(now)
        if has_backlog or not is_behind or self._cores < _AT_WORK:
            self._resting_since = None
            return 0.0
        self._resting_since = now
        return PERIOD - now % PERIOD

    def on_cut_short(self) -> None:
        """Note that a caller has ended the last rest early. Few events after such a rest do not indicate a chain."""
        self._resting_since = None

    def _judge_rest(self, seconds: float, events: int) -> None:
        if events < _BUSY * seconds:
            self._cores, self._events = 0.0, 0
            self._sample = min(2 * self._sample, _LARGEST_SAMPLE)
        elif events > _BUSY * PERIOD:
            self._sample = _SAMPLE

    def _judge_sample(self, now: float) -> None:
        cpu, seconds = self._cpu_time(), now - self._sampled_at
        self._cores = (cpu - self._cpu) / seconds if 0 < _BUSY * seconds <= self._events else 0.0
        self._events, self._sampled_at, self._cpu = 0, now, cpu
