"""`Verdicts`: lets the reconcilers of one manager share the Ready condition of an object."""

from __future__ import annotations

import threading
from collections.abc import Callable

from informers import Object
from pysedna.controller.reconciler.status import Verdict, worst


class Verdicts:
    """The last verdict (reason and message for the Ready condition) of each reconciler on each object. Thread-safe."""

    def __init__(self) -> None:
        self.selects: dict[str, Callable[[Object], bool]] = {}
        """For each reconciler, a function that returns whether the reconciler's cache selects an object.

        If a reconciler no longer selects an object, what it last reported for that object is stale and is ignored.
        """
        self._lock = threading.Lock()
        self._verdicts: dict[str, dict[str, Verdict]] = {}  # by uid and reconciler

    def combine(self, obj: Object, reconciler: str, verdict: Verdict | None) -> Verdict | None:
        """Record what one reconciler reports for Ready, and return the worst report of any reconciler on `obj`."""
        if verdict is None:
            self.forget(obj.uid, reconciler)
        with self._lock:
            if verdict is not None:
                self._verdicts.setdefault(obj.uid, {})[reconciler] = verdict
            verdicts = self._verdicts.get(obj.uid, {})
            return worst(each for name, each in verdicts.items() if name == reconciler or self.selects[name](obj))

    def forget(self, uid: str, reconciler: str) -> None:
        """Drop the reason and message that a reconciler has recorded for the object with this uid."""
        with self._lock:
            verdicts = self._verdicts.get(uid, {})
            verdicts.pop(reconciler, None)
            if not verdicts:
                self._verdicts.pop(uid, None)
