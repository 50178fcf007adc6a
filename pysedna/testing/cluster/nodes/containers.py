"""The state machine of a simulated container: waiting, running, terminated, restarting. Pure functions.

`advance` takes a container's status and the current time. It returns the status that the container should have now, and
the time at which to call `advance` again.

The times in a status are only precise to the second. Between two calls of `advance`, the caller therefore keeps a
`Timestamps` mapping, which holds the exact times and the number of consecutive crashes. After a restart of the node,
this mapping is empty, and the times and the crash count are taken from the container's status instead.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from informers import Json
from informers.objects import unix_time
from pysedna.controller import rfc3339
from pysedna.testing.cluster.nodes.container_status import restart_delay, restarts, stop, terminated_state

type Timestamps = Mapping[str, float]
# The maximum number of transitions per call of `advance`. Without a limit, a container that runs for 0 seconds and
# restarts without delay would keep `advance` busy forever.
_STEPS = 64


@dataclass(frozen=True, slots=True)
class Plan:
    """How a simulated container behaves: how long it takes to start, how long it runs, and how it exits and restarts.

    If `run_seconds` is None, the container runs forever. `restart` is the pod's restartPolicy, or "Always" for a
    sidecar.
    """

    image: str
    start_seconds: float
    run_seconds: float | None
    exit_code: int
    restart: str
    backoff_base: float
    backoff_max: float


@dataclass(frozen=True, slots=True)
class ContainerResult:
    """The result of `advance`.

    `wake` is the time at which to call `advance` again, or None if no further call is needed. Pass `timestamps` to the
    next call.
    """

    status: Json
    wake: float | None
    timestamps: dict[str, float]


def advance(status: Json, plan: Plan, now: float, timestamps: Timestamps, *, uid: str) -> ContainerResult:
    """Apply all state transitions that are due by `now` to a container's status."""
    remembered = dict(timestamps)
    for _ in range(_STEPS):
        following, wake = _step(status, plan, now, remembered, uid)
        if following is None:
            return ContainerResult(status, wake, remembered)
        status = following
    return ContainerResult(status, now + 0.05, remembered)


def _step(
    status: Json, plan: Plan, now: float, timestamps: dict[str, float], uid: str
) -> tuple[Json | None, float | None]:
    """Return (next status, None) if a transition is due, or else (None, time of the next transition).

    The time is None if there will be no further transition.
    """
    name, state = status["name"], status["state"]
    since = timestamps.setdefault(name, now if "waiting" in state else _since(state, now))
    if "terminated" in state and not restarts(plan.restart, int(state["terminated"].get("exitCode", 0))):
        return None, None
    if status.get("image", "") != plan.image:
        return _change_image(status, plan.image, now, timestamps), None
    if "running" in state:
        due = None if plan.run_seconds is None else since + plan.run_seconds
        return _when(due, now, lambda at: _exit(status, plan, at, timestamps))
    if "terminated" in state:
        return _after_exit(status, plan, now, timestamps, uid)
    if state["waiting"].get("reason") == "CrashLoopBackOff":
        due = since + _backoff(plan, status, timestamps)
        return _when(due, now, lambda at: _run(status, at, timestamps, uid, restarts=1))
    return _when(since + plan.start_seconds, now, lambda at: _run(status, at, timestamps, uid, restarts=0))


def _when(due: float | None, now: float, act: Any) -> tuple[Json | None, float | None]:
    if due is None or due > now:
        return None, due
    return act(due), None


def _since(state: Json, now: float) -> float:
    running = state.get("running")
    return unix_time(running.get("startedAt"), now) if running else now


def _run(status: Json, at: float, timestamps: dict[str, float], uid: str, *, restarts: int) -> Json:
    count = status["restartCount"] + restarts
    timestamps[status["name"]] = at
    return {
        **status,
        "state": {"running": {"startedAt": rfc3339(at)}},
        "ready": True,
        "started": True,
        "restartCount": count,
        "imageID": status.get("image", ""),
        "containerID": f"simulated://{uid}/{status['name']}/{count}",
    }


def _change_image(status: Json, image: str, now: float, timestamps: dict[str, float]) -> Json:
    """Replace a container whose image has changed. As in a kubelet, no restart policy or back-off applies."""
    name = status["name"]
    timestamps[name], timestamps[f"{name}/crashes"] = now, 0
    if status["state"].get("waiting", {}).get("reason") in ("ContainerCreating", "PodInitializing"):
        return {**status, "image": image}
    stopped = stop(status, now)
    creating = {"state": {"waiting": {"reason": "ContainerCreating"}}, "lastState": stopped["state"]}
    return {**stopped, **creating, "image": image, "restartCount": status["restartCount"] + 1}


def _exit(status: Json, plan: Plan, at: float, timestamps: dict[str, float]) -> Json:
    name = status["name"]
    ran = at - timestamps[name]
    # The delay before a restart grows with the number of consecutive crashes. As in a kubelet, this number is reset if
    # the container ran for at least twice the maximum delay.
    resets_backoff = ran >= 2 * plan.backoff_max
    timestamps[f"{name}/crashes"] = 0 if resets_backoff else _crashes(status, timestamps) + 1
    timestamps[name] = at
    ended = terminated_state(status, plan.exit_code, status["state"]["running"]["startedAt"], at)
    return {**status, "state": {"terminated": ended}, "ready": False, "started": False}


def _after_exit(
    status: Json, plan: Plan, now: float, timestamps: dict[str, float], uid: str
) -> tuple[Json | None, float | None]:
    past = {**status, "lastState": {"terminated": status["state"]["terminated"]}}
    delay = _backoff(plan, status, timestamps)
    if delay > 0:
        message = f"back-off {delay:g}s restarting failed container={status['name']}"
        waiting = {**past, "state": {"waiting": {"reason": "CrashLoopBackOff", "message": message}}}
        # A real kubelet first reports a crashed container as terminated, and reports CrashLoopBackOff a little later.
        # To imitate that, leave the container in the terminated state for the first half of the restart delay.
        return _when(timestamps[status["name"]] + delay / 2, now, lambda at: waiting)
    due = timestamps[status["name"]] + plan.start_seconds
    return _when(due, now, lambda at: _run(past, at, timestamps, uid, restarts=1))


def _crashes(status: Json, timestamps: Timestamps) -> float:
    return timestamps.get(f"{status['name']}/crashes", status["restartCount"])


def _backoff(plan: Plan, status: Json, timestamps: Timestamps) -> float:
    return restart_delay(int(_crashes(status, timestamps)), base=plan.backoff_base, longest=plan.backoff_max)
