"""`Batching`: decides whether a reflector rests after it has read events from a watch. No I/O.

Most of the cost of a single event lies in system calls and in waking threads. During a rest, events gather in the
socket, and then share that cost. A rest delays events, so a reflector rests only if both of these hold:

- The watch is busy, so that a rest gathers several events.
- The process is under load, so that there is CPU time to save, and an event would have waited for other threads.

A watch can be busy only because each event causes the next one. A rest stalls such a chain, and gathers nothing. So
after each rest in vain, the watch has to be busy for twice as many events before the next rest.
"""

from __future__ import annotations

import math
from collections.abc import Callable

PERIOD = 0.05
"""A rest ends at the next multiple of these seconds, so that the caches of a process advance together."""
_BUSY = 50.0  # events per second
_LOADED = 0.2  # cores
_SAMPLE, _LARGEST_SAMPLE = 20, 1280  # the events over which the rate and the load are measured


class Batching:
    """Follows one reflector.

    :param cpu_time: returns the CPU seconds that the process has used; called once for each sample of events
    """

    def __init__(self, cpu_time: Callable[[], float]) -> None:
        self._cpu_time = cpu_time
        self._sample = _SAMPLE
        self._events, self._sampled_at, self._cpu = 0, -math.inf, 0.0
        self._is_worthwhile = False
        self._resting_since: float | None = None

    def rest(self, now: float, events: int, *, has_backlog: bool) -> float:
        """Return the seconds to rest after a batch of events.

        :param has_backlog: more events are probably waiting already
        """
        if self._resting_since is not None and not has_backlog:
            self._judge_rest(now - self._resting_since, events)
        self._events += events
        if self._events >= self._sample:
            self._judge_sample(now)
        if has_backlog or not self._is_worthwhile:
            self._resting_since = None
            return 0.0
        self._resting_since = now
        return PERIOD - now % PERIOD

    def on_cut_short(self) -> None:
        """Note that the last rest has ended early, so that its few events say nothing about the watch."""
        self._resting_since = None

    def _judge_rest(self, seconds: float, events: int) -> None:
        if events < _BUSY * seconds:
            self._is_worthwhile, self._events = False, 0
            self._sample = min(2 * self._sample, _LARGEST_SAMPLE)
        elif events > _BUSY * PERIOD:
            self._sample = _SAMPLE

    def _judge_sample(self, now: float) -> None:
        cpu, seconds = self._cpu_time(), now - self._sampled_at
        self._is_worthwhile = self._events >= _BUSY * seconds and cpu - self._cpu >= _LOADED * seconds
        self._events, self._sampled_at, self._cpu = 0, now, cpu
