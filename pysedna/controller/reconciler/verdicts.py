"""`Verdicts`: lets the reconcilers of one kind in one manager share the Ready condition of an object."""

import threading
from collections import defaultdict
from collections.abc import Callable, Container, Mapping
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

    def verdict_on(self, obj: Object) -> Verdict | None:
        """Return the verdict. A verdict on an earlier spec does not stall `obj`."""
        if self.verdict is None or self.applies_to(obj):
            return self.verdict
        return self.verdict._replace(stalls=False)


class _Reconciler(NamedTuple):
    selects: Callable[[Object], bool]
    will_judge: Callable[[Object], bool]


class Verdicts:
    """The last verdict (reason and message for the Ready condition) of each reconciler on each object. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._reconcilers: Mapping[str, _Reconciler] = {}  # replaced instead of changed, so reading needs no lock
        self._verdicts: defaultdict[str, dict[str, _Entry]] = defaultdict(dict)  # by uid and reconciler

    def add_reconciler(
        self, name: str, *, selects: Callable[[Object], bool], will_judge: Callable[[Object], bool]
    ) -> None:
        """Let a reconciler share the Ready condition.

        :param selects: returns whether an object matches the selectors of the reconciler's cache. If an object stops
            matching, the reconciler no longer updates its verdict on that object, so the verdict is ignored
        :param will_judge: returns whether the reconciler is certain to judge each new spec of an object
        """
        with self._lock:
            self._reconcilers = {**self._reconcilers, name: _Reconciler(selects, will_judge)}

    @property
    def is_shared(self) -> bool:
        """Whether the kind has several reconcilers."""
        return len(self._reconcilers) > 1

    def combine(self, seen: Object, obj: Object, reconciler: str, verdict: Verdict | None) -> Verdict | None:
        """Store one reconciler's verdict on the version `seen` of an object, and return what Ready should say.

        Several reconcilers may handle the object, whose latest version is `obj`. The result is the worst of their
        verdicts. Helm and Flux stop waiting as soon as an object is ready or stalled, so a fast reconciler must not
        decide for a slow one. The object does not become ready until all reconcilers have judged its current spec, and
        a failure of an earlier spec does not stall it.
        """
        others = self._store(obj, reconciler, _Entry(verdict, seen.generation, seen if self.is_shared else None))
        given = [verdict, *(entry.verdict_on(obj) for entry in others.values())]
        verdicts = [each for each in given if each is not None]
        up_to_date = {reconciler, *(name for name, entry in others.items() if entry.applies_to(obj))}
        if verdicts and self._awaits_verdict(obj, up_to_date):
            verdicts.append(_in_place_of_missing_verdict(obj))
        return worst(verdicts)

    def _store(self, obj: Object, reconciler: str, entry: _Entry) -> dict[str, _Entry]:
        """Store the entry of `reconciler`, and return the entries of the other reconcilers that select `obj`."""
        with self._lock:
            entries = self._verdicts[obj.uid]
            entries[reconciler] = entry
            others = {name: each for name, each in entries.items() if name != reconciler}
        return {name: each for name, each in others.items() if self._reconcilers[name].selects(obj)}

    def _awaits_verdict(self, obj: Object, up_to_date: Container[str]) -> bool:
        """Return whether a reconciler that is not in `up_to_date` is going to judge `obj`."""
        return any(each.will_judge(obj) for name, each in self._reconcilers.items() if name not in up_to_date)

    def forget(self, uid: str, reconciler: str) -> None:
        """Drop the reason and message that a reconciler has recorded for the object with this uid."""
        with self._lock:
            verdicts = self._verdicts.get(uid, {})
            verdicts.pop(reconciler, None)
            if not verdicts:
                self._verdicts.pop(uid, None)


def _in_place_of_missing_verdict(obj: Object) -> Verdict:
    """Return the verdict to assume for a reconciler that has not judged the current spec of `obj` in this process."""
    # After a restart, the stored status has the missing verdict, unless the spec has changed since.
    stored = status_of(obj)
    earlier = status.verdict_of(stored) if stored.get(status.GENERATION) == obj.generation else None
    return status.NOT_APPLIED if earlier is None or earlier == status.ON_HOLD else earlier
