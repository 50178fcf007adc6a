"""`Verdicts`: lets the reconcilers of one manager share the condition Ready of an object."""

from __future__ import annotations

import threading
from collections.abc import Callable

from informers import Object
from pysedna.controller.operator.status import Verdict, worst


class Verdicts:
    """The last verdict of each reconciler on each object. Thread-safe."""

    def __init__(self) -> None:
        self.selects: dict[str, Callable[[Object], bool]] = {}
        """By reconciler, whether an object is its business. Its own cache may learn later that one no longer is."""
        self._lock = threading.Lock()
        self._verdicts: dict[str, dict[str, Verdict]] = {}  # by uid and reconciler

    def combine(self, obj: Object, reconciler: str, verdict: Verdict | None) -> Verdict | None:
        """Note the verdict of a reconciler, and return the one to report: its own failure, or else the worst."""
        if verdict is None:
            self.forget(obj, reconciler)
        with self._lock:
            if verdict is not None:
                self._verdicts.setdefault(obj.uid, {})[reconciler] = verdict
            if verdict is not None and verdict.is_failure:
                return verdict
            verdicts = self._verdicts.get(obj.uid, {})
            return worst(each for name, each in verdicts.items() if name == reconciler or self.selects[name](obj))

    def revokes(self, obj: Object, reconciler: str, verdict: Verdict | None) -> bool:
        """Whether `verdict` replaces the last one of a reconciler. None only replaces a failure."""
        with self._lock:
            last = self._verdicts.get(obj.uid, {}).get(reconciler)
        return last is not None and (last.is_failure if verdict is None else last != verdict)

    def forget(self, obj: Object, reconciler: str) -> None:
        """Drop the verdict of a reconciler."""
        with self._lock:
            verdicts = self._verdicts.get(obj.uid, {})
            verdicts.pop(reconciler, None)
            if not verdicts:
                self._verdicts.pop(obj.uid, None)
