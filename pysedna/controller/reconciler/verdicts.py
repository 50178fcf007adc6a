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
        """For each reconciler, a function that returns whether an object matches the selectors of its cache.

        An object can stop matching, for example when its labels change. The reconciler then no longer updates what it
        has reported for the object's Ready condition, so that report is ignored.
        """
        self._lock = threading.Lock()
        self._verdicts: dict[str, dict[str, Verdict]] = {}  # by uid and reconciler

    def combine(self, obj: Object, reconciler: str, verdict: Verdict | None) -> Verdict | None:
        """Store one reconciler's reason and message for the Ready condition of `obj`.

        Several reconcilers may handle `obj`. Return the worst of the reasons that they have stored, with its message.
        """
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
