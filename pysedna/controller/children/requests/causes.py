"""Examines the pods of a workload to find out why the workload stays unready.

Pods are not cached, because a cluster has too many. We list the pods only after a workload has stopped making progress,
so a normal rollout costs no request. A pod can go from one problem to the next without any change to its workload, so
we list the pods again at growing intervals.

The reasons that we find (the *causes*) end up in the owner's status. As in `readiness`, the messages leave out values
such as times and restart counts. Such values would trigger status writes although the workload has made no progress.
"""

import math
import re
import time
from collections.abc import Sequence
from dataclasses import dataclass

from informers import Client, ForbiddenError, InformersError, LabelSelector, Object
from informers.objects import (
    CRASH_LOOP,
    container_statuses,
    describe_container,
    failure_message,
    find_problem,
    last_exit,
    unix_time,
)
from pysedna.controller.children.model.readiness import Readiness
from pysedna.controller.loop.attempt import Attempt

WORKLOADS = {("apps/v1", "Deployment"), ("apps/v1", "StatefulSet"), ("apps/v1", "DaemonSet"), ("batch/v1", "Job")}
POD, EVENT = ("v1", "Pod"), ("v1", "Event")
PREFIX = "cause: "

# The shortest and the longest interval, in seconds, at which we list the pods of a workload that stays unready.
_FIRST_SECONDS, _LONGEST_SECONDS = 15.0, 300.0
_REQUEST_SECONDS = 5.0
_LIMIT = 200  # the page size of a list request; only the first page is read
_RECOVERY_SECONDS = 600.0  # the kubelet considers a crash loop over when the container has run for this long


@dataclass(slots=True)
class Stall:
    """A workload that stays in the same unready state.

    `since` is the time at which that state began. `due` is the time at which we next examine the workload's pods to
    find the cause. Both are times on the reconcile's clock.
    """

    workload: Object
    state: Readiness
    since: float
    due: float
    cause: str = ""


def follow(last: Stall | None, workload: Object, state: Readiness, reported: str, attempt: Attempt) -> Stall | None:
    """Return a `Stall` that records the unready state of the child `workload`.

    If the time `Stall.due` has come, examine the workload's pods to find out why it is unready, and schedule the next
    examination. Return None if pods cannot explain why the child is not ready.

    :param last: the `Stall` from the previous reconcile of the owner
    :param reported: the cause that the owner's status currently reports for this child
    """
    is_workload = (workload.api_version, workload.kind) in WORKLOADS
    if not is_workload or workload.deletion_timestamp or _is_healthy_job(workload):
        return None
    now, stall = attempt.clock.now(), last
    if stall is None or (stall.workload.uid, stall.workload.generation) != (workload.uid, workload.generation):
        # After an operator restart, we have no `Stall` in memory, but the owner's status may already say why this
        # workload is unready. Take that explanation over, and examine the pods at once to verify it. If we started
        # without an explanation, it would vanish from the status and reappear once the pods had been examined.
        cause = reported if last is None else ""
        stall = Stall(workload, state, now, now if cause else now + _FIRST_SECONDS, cause)
    elif stall.state != state:
        stall = Stall(workload, state, now, now if stall.cause else now + _FIRST_SECONDS, stall.cause)
    if stall.due <= now:
        stall.due = now + min(max(now - stall.since, _FIRST_SECONDS), _LONGEST_SECONDS)
        try:
            stall.cause = _search(workload, attempt.client_for(_REQUEST_SECONDS))
            if workload.kind == "Job" and state.state == "Failed":
                stall.due = math.inf  # the pods of a failed Job no longer change
        except InformersError as error:
            attempt.log.debug("cannot find out why %s %s is not ready: %s", workload.kind, workload.name, error)
            if isinstance(error, ForbiddenError):
                stall.cause = ""
    attempt.resync_within = stall.due - now
    return stall


def _is_healthy_job(workload: Object) -> bool:
    """Return whether `workload` is a Job that is suspended, or whose active pods are all ready.

    The pods of such a Job need no polling, because the Job's status changes when the Job resumes or a pod gets unready.
    """
    status = workload.get("status") or {}
    return bool(workload["spec"].get("suspend")) or 0 < status.get("active", 0) <= status.get("ready", 0)


def _search(workload: Object, client: Client) -> str:
    selector = LabelSelector.from_dict(workload["spec"].get("selector"))
    listed = client.resource(POD).list(
        namespace=workload.namespace, label_selector=selector, limit=_LIMIT, timeout=_REQUEST_SECONDS
    )
    if not (pods := _suspects(workload, [*listed])):
        # If pods cannot be created, a Deployment says so in its status. The other kinds only record an Event.
        rejection = "" if workload.kind == "Deployment" else _event_message(workload, "FailedCreate", client)
        # Drop the beginning of the Event's message, because it contains a random pod name that changes with each
        # attempt to create a pod.
        return rejection and f"a pod cannot be created: {re.sub(r'^.*? is (forbidden|invalid): ', '', rejection)}"
    if problem := next(filter(None, map(_problem, pods)), ""):
        return problem
    for container in container_statuses(pods[0]["status"]):
        if "running" in (container.get("state") or ()) and not container.get("ready"):
            return f"{describe_container(pods[0], container)} is running, but not ready"
    if pods[0]["status"].get("phase") == "Running":
        return f"pod {pods[0].name} is running, but not ready"
    mount = _event_message(pods[0], "FailedMount", client)  # such as a volume whose Secret is missing
    return f"pod {pods[0].name} has not started{': ' if mount else ''}{mount}"


def _suspects(workload: Object, pods: Sequence[Object]) -> list[Object]:
    """Return the unready pods of a workload, oldest first. If the new revision has unready pods, return only those."""
    own = [pod for pod in pods if _belongs(pod, workload) and not pod.deletion_timestamp]
    own.sort(key=lambda pod: (pod.creation_timestamp or "", pod.name))
    # Find the revision that the workload is rolling out. A StatefulSet has it in status.updateRevision, and a
    # Deployment mentions it in the message of a condition. If no pod has such a revision, use that of the newest pod.
    status = workload.get("status") or {}
    names = str([status.get("updateRevision"), status.get("conditions")])
    newest = [revision for revision in map(_revision, own) if revision and revision in names] or [*map(_revision, own)]
    unready = [pod for pod in own if _is_unready(pod)]
    if workload.kind != "Job":  # ignore failed pods, because an evicted pod remains even after it has been replaced
        unready = [pod for pod in unready if pod["status"].get("phase") != "Failed"]
    return [pod for pod in unready if _revision(pod) == newest[-1]] or unready


def _belongs(pod: Object, workload: Object) -> bool:
    if (owner := pod.controller) is not None and (owner.kind, workload.kind) == ("ReplicaSet", "Deployment"):
        return owner.name == f"{workload.name}-{_revision(pod)}"
    return owner is not None and owner.uid == workload.uid


def _revision(pod: Object) -> str:
    return str(pod.labels.get("pod-template-hash") or pod.labels.get("controller-revision-hash", ""))


def _is_unready(pod: Object) -> bool:
    status = pod.get("status") or {}
    is_ready = any((each["type"], each["status"]) == ("Ready", "True") for each in status.get("conditions") or ())
    return bool(status) and not is_ready and status.get("phase") != "Succeeded"


def _problem(pod: Object) -> str:
    if pod["status"].get("phase") == "Failed":
        return failure_message(pod)
    if problem := find_problem(pod, brief=True):
        return problem[1]
    # A container in a crash loop runs for a moment between two crashes. Report the crash loop during that moment too,
    # so that the message in the owner's status stays the same.
    for container in container_statuses(pod["status"]):
        started = unix_time(((container.get("state") or {}).get("running") or {}).get("startedAt"), -math.inf)
        is_recent = time.time() - started < _RECOVERY_SECONDS
        if is_recent and not container.get("ready") and (ended := last_exit(container)):
            return f"{describe_container(pod, container)} is in {CRASH_LOOP}: {ended}"
    return ""


def _event_message(obj: Object, reason: str, client: Client) -> str:
    """Return the message of the most recently created Event of `obj` with this reason.

    Events are ordered by their creation, so an old Event that is repeated does not become the most recent one.
    """
    fields = f"involvedObject.uid={obj.uid},reason={reason}"
    events = client.resource(EVENT).list(
        namespace=obj.namespace, field_selector=fields, limit=_LIMIT, timeout=_REQUEST_SECONDS
    )
    latest = max(events, key=lambda event: (event.creation_timestamp or "", event.name), default=None)
    return "" if latest is None else str(latest.get("message", ""))
