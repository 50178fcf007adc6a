"""`Pace`: how soon an object may be reconciled again. Pure."""

from __future__ import annotations

from collections import OrderedDict

from informers import ObjectKey


class Pace:
    """Keeps `interval` seconds between the runs of each key. Remembers only keys that have to wait."""

    def __init__(self, interval: float) -> None:
        self._interval = interval
        self._runs: OrderedDict[ObjectKey, float] = OrderedDict()  # the last run of each key, the oldest first

    def start(self, key: ObjectKey, now: float) -> float:
        """Return 0 and remember the run if `key` may run now; else return the seconds until it may."""
        while self._runs and now - next(iter(self._runs.values())) >= self._interval:
            self._runs.popitem(last=False)
        if key in self._runs:
            return self._runs[key] + self._interval - now
        if self._interval:
            self._runs[key] = now
        return 0.0
