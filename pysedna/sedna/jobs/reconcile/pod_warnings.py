"""Finds out why a download pod does not begin, from the pod's Events.

If a host path, a ConfigMap or a Secret is missing, a kubelet reports that only in an Event. The pod's status is the
same as while an image is being pulled. The API server has no index for Events, so the requests become ever rarer.
"""

from collections.abc import Iterable
from contextlib import suppress
from typing import NamedTuple

from informers import InformersError, Object, ObjectKey
from pysedna.controller import Context, Manager
from pysedna.sedna.jobs.children.downloads.download_pods import has_not_begun
from pysedna.sedna.jobs.children.problems import Problem

EVENT = ("v1", "Event")
FIRST_LOOK, LONGEST_PAUSE = 15.0, 600.0  # seconds


class _Look(NamedTuple):
    due: float
    pause: float
    problem: Problem | None = None


class PodWarnings:
    """Remembers the latest warning about each download pod that has not begun, for the jobs of one kind."""

    def __init__(self, manager: Manager) -> None:
        manager.permit(EVENT, "list")
        self._clock = manager.clock
        self._looks: dict[ObjectKey, dict[str, _Look]] = {}

    def update(self, job: ObjectKey, pods: Iterable[Object], context: Context) -> dict[str, Problem]:
        """Return the warnings about a job's download pods, by UID. Ask the API server about the pods that are due."""
        known, now, looks = self._looks.pop(job, {}), self._clock.now(), {}
        for pod in filter(has_not_begun, pods):
            look = known.get(pod.uid, _Look(now + FIRST_LOOK, FIRST_LOOK))
            if now >= look.due:
                pause = min(2 * look.pause, LONGEST_PAUSE)
                look = _Look(now + pause, pause, _latest_warning(pod, context) or look.problem)
            looks[pod.uid] = look
        self._looks |= {job: looks} if looks else {}
        return {uid: look.problem for uid, look in looks.items() if look.problem is not None}

    def requeue_after(self, job: ObjectKey) -> float | None:
        """Return the seconds until the next request for a job is due, or None if there is none."""
        return min((max(0.0, look.due - self._clock.now()) for look in self._looks.get(job, {}).values()), default=None)

    def forget(self, job: ObjectKey) -> None:
        """Drop what is remembered about a deleted job."""
        self._looks.pop(job, None)


def _latest_warning(pod: Object, context: Context) -> Problem | None:
    with suppress(InformersError):  # the warning only adds a cause to the status, and the next request may succeed
        selector = f"involvedObject.uid={pod.uid},type=Warning"
        events = context.client.resource(EVENT).list(namespace=pod.namespace, field_selector=selector).items
        if event := max(events, key=lambda event: str(event.get("lastTimestamp")), default=None):
            return Problem(str(event.get("reason") or "Warning"), f"pod {pod.name}: {event.get('message')}")
    return None
