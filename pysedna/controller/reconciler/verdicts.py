"""`Verdicts`: lets the reconcilers of one kind in one manager share the Ready condition of an object."""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Callable
from typing import NamedTuple

from informers import Object
from pysedna.controller.helpers.changes import content_of
from pysedna.controller.reconciler import status
from pysedna.controller.reconciler.status import Verdict, worst
from pysedna.controller.reconciler.status_writer import status_of


class _Entry(NamedTuple):
    verdict: Verdict | None  # None if the reconciler has nothing to say about Ready
    generation: int  # of the version of the object that the reconciler has judged
    seen: Object | None  # that version. To save memory, None while the kind has only one reconciler

    def applies_to(self, obj: Object) -> bool:
        """Return whether `obj` has the spec that was judged."""
        if self.generation == obj.generation:
            return True
        # Without the status subresource, a write of the status increments the generation too.
        return self.seen is not None and content_of(self.seen) == content_of(obj)


class Verdicts:
    """The last verdict (reason and message for the Ready condition) of each reconciler on each object. Thread-safe."""

    def __init__(self) -> None:
        self.selects: dict[str, Callable[[Object], bool]] = {}
        """For each reconciler, a function that returns whether an object matches the selectors of its cache.

        An object can stop matching, for example when its labels change. The reconciler then no longer updates what it
        has reported for the object's Ready condition, so that report is ignored.
        """
        self.will_judge: dict[str, Callable[[Object], bool]] = {}
        """For each reconciler, a function that returns whether it is certain to judge each new spec of an object."""
        self._lock = threading.Lock()
        self._verdicts: defaultdict[str, dict[str, _Entry]] = defaultdict(dict)  # by uid and reconciler

    def combine(self, seen: Object, obj: Object, reconciler: str, verdict: Verdict | None) -> Verdict | None:
        """Store one reconciler's verdict on the version `seen` of an object, and return what Ready should say.

        Several reconcilers may handle the object, whose latest version is `obj`. The result is the worst of their
        verdicts. Helm and Flux stop waiting as soon as an object is ready or stalled, so a fast reconciler must not
        decide for a slow one. The object does not become ready until all reconcilers have judged its current spec, and
        a failure of an earlier spec does not stall it.
        """
        is_alone = len(self.selects) == 1
        with self._lock:
            entries = self._verdicts[obj.uid]
            entries[reconciler] = _Entry(verdict, seen.generation, None if is_alone else seen)
            if is_alone:
                return verdict
            others = {name: each for name, each in entries.items() if name != reconciler and self.selects[name](obj)}
        current = {reconciler, *(name for name, each in others.items() if each.applies_to(obj))}
        verdicts = [verdict] if verdict is not None else []
        for name, entry in others.items():
            if (other := entry.verdict) is not None:
                verdicts.append(other if name in current else other._replace(stalls=False))
        awaited = [will_judge for name, will_judge in self.will_judge.copy().items() if name not in current]
        if verdicts and any(will_judge(obj) for will_judge in awaited):
            # After a restart, the stored status has the missing verdict, unless the spec has changed since.
            stored = status_of(obj)
            is_current = stored.get(status.GENERATION) == obj.generation
            earlier = status.verdict_of(stored) if is_current else None
            verdicts.append(status.NOT_APPLIED if earlier is None or earlier == status.ON_HOLD else earlier)
        return worst(verdicts)

    def forget(self, uid: str, reconciler: str) -> None:
        """Drop the reason and message that a reconciler has recorded for the object with this uid."""
        with self._lock:
            verdicts = self._verdicts.get(uid, {})
            verdicts.pop(reconciler, None)
            if not verdicts:
                self._verdicts.pop(uid, None)
