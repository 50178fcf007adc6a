"""`Batching`: decides whether a reflector rests after it has read events from a watch. No I/O.

Most of the cost of a single event lies in system calls and in waking threads. During a rest, events gather in the
socket, and then share that cost. A rest delays events, so a reflector rests only if both of these hold:

- The watch is busy, so that a rest gathers several events.
- The events would wait anyway: the process nearly fills a core, or it is at work and its queues are behind. A
  controller that keeps up would react later, and would repeat writes that its cache does not show yet.

A watch can be busy only because each event causes the next one. A rest stalls such a chain, and gathers nothing. So
after each rest in vain, the watch has to be busy for twice as many events before the next rest.
"""

from __future__ import annotations

import math
from collections.abc import Callable

PERIOD = 0.05
"""A rest ends at the next multiple of these seconds, so that the caches of a process advance together."""
_BUSY = 50.0  # events per second
_AT_WORK, _SATURATED = 0.1, 0.75  # cores
_SAMPLE, _LARGEST_SAMPLE = 20, 1280  # the events over which the rate and the load are measured


class Batching:
    """Follows one reflector.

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
        :param is_behind: items wait long in a work queue of the process
        """
        if self._resting_since is not None and not has_backlog:
            self._judge_rest(now - self._resting_since, events)
        self._events += events
        if self._events >= self._sample:
            self._judge_sample(now)
        if has_backlog or self._cores < (_AT_WORK if is_behind else _SATURATED):
            self._resting_since = None
            return 0.0
        self._resting_since = now
        return PERIOD - now % PERIOD

    def on_cut_short(self) -> None:
        """Note that the last rest has ended early, so that its few events say nothing about the watch."""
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
