"""Pure functions that derive a container's status from its latest run, and decide when to restart the container.

A *run* is one execution of a container, and each restart begins a new run. A `ContainerRun` holds what the node knows
about the latest run. The node replaces this object when the process starts or exits. `advance` derives the container's
status from the `ContainerRun`, and says when to start the next run.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from informers import Json
from informers.objects import unix_time
from pysedna.controller import rfc3339
from pysedna.testing.cluster.nodes.container_status import restart_delay, restarts, terminated_state

REJECTED = "CreateContainerConfigError"
LOST = 137  # 128 + SIGKILL, the exit code that we report if the node did not see the container exit
_RETRY_SECONDS = 2.0


@dataclass(frozen=True, slots=True)
class ContainerRun:
    """One execution of a container. Each restart of the container begins a new run.

    :param restarts: the number of earlier runs.
    :param crashes: the number of earlier runs that ended in quick succession.
    :param started: the Unix time at which the process started, or None if it has not started.
    :param ended: the Unix time at which the run ended, or None if it has not ended.
    :param reason: the reason why the run ended, if it was not an ordinary exit. `message` gives the details.
    :param has_started: whether the startup probe has succeeded. This is true if the container has no such probe.
    :param ready: whether the readiness probe passes. This is true if the container has no such probe.
    """

    restarts: int = 0
    crashes: int = 0
    last_state: Json = field(default_factory=dict)
    started: float | None = None
    ended: float | None = None
    exit_code: int = 0
    reason: str = ""
    message: str = ""
    has_started: bool = True
    ready: bool = True
    image: str | None = None  # the image that the container was started with, or None if this node has not started it

    @property
    def alive(self) -> bool:
        return self.ended is None

    @property
    def exited(self) -> bool:
        """Whether the container has exited. This is false if the container could not be created at all."""
        return self.ended is not None and self.reason != REJECTED

    @property
    def failed(self) -> bool:
        return self.exited and self.exit_code != 0


@dataclass(frozen=True, slots=True)
class Step:
    """The result of `advance`.

    `status` is the container's status. If `start` is set, the node must start the container now. `wake` is the time at
    which to call `advance` again.
    """

    status: Json
    start: ContainerRun | None = None
    wake: float | None = None


def advance(
    status: Json, run: ContainerRun | None, restart: str, now: float, *, uid: str, backoff: tuple[float, float]
) -> Step:
    """Derive the status of a container from its latest execution `run`, and decide whether to start the container.

    :param restart: the container's restart policy.
    :param backoff: the minimum and maximum delay before a restart, in seconds. The first restart has no delay.
    """
    if run is None:
        return Step(status, start=ContainerRun())
    state = _state(run, status, uid)
    if run.reason == REJECTED:
        due = (run.ended or now) + _RETRY_SECONDS
        again = ContainerRun(run.restarts, run.crashes, run.last_state)
        return Step(state, start=again) if due <= now else Step(state, wake=due)
    if run.ended is None or not restarts(restart, run.exit_code):
        return Step(state)
    # The delay before a restart grows with the number of consecutive crashes. As in a kubelet, this number is reset if
    # the container ran for at least twice the maximum delay.
    long = run.started is not None and run.ended - run.started >= 2 * backoff[1]
    crashes = 1 if long else run.crashes + 1
    delay = restart_delay(crashes, base=backoff[0], longest=backoff[1])
    following = ContainerRun(run.restarts + 1, crashes, state["state"])
    if run.ended + delay <= now:
        return Step(_state(following, status, uid), start=following)
    message = f"back-off {delay:g}s restarting failed container={status['name']}"
    waiting = {"waiting": {"reason": "CrashLoopBackOff", "message": message}}
    return Step({**state, "state": waiting, "lastState": state["state"]}, wake=run.ended + delay)


def run_from_status(status: Mapping[str, Any], now: float) -> ContainerRun | None:
    """Reconstruct a container's latest execution from the container's status, after the node has restarted.

    Return None if the container has never run.
    """
    restarts, last, state = status["restartCount"], status.get("lastState") or {}, status["state"]
    if "running" in state:
        started = unix_time(state["running"].get("startedAt"), now)
        message = "The node was restarted, and the container with it"
        return ContainerRun(restarts, 0, last, started, now, LOST, "ContainerStatusUnknown", message)
    ended = state.get("terminated")
    if ended is None and "terminated" in last:  # the container had exited and was waiting to be restarted
        ended, last = last["terminated"], {}
    if ended is None:
        return None
    started, finished = unix_time(ended.get("startedAt"), now), unix_time(ended.get("finishedAt"), now)
    return ContainerRun(restarts, 0, last, started, finished, ended.get("exitCode", 0), ended.get("reason", ""))


def with_probes(run: ContainerRun, container: Mapping[str, Any]) -> ContainerRun:
    """Return a copy of `run` in which the container's probes have not succeeded yet.

    If the container has a startup probe, `has_started` is False. If it has a readiness probe, `ready` is False.
    """
    return replace(run, has_started="startupProbe" not in container, ready="readinessProbe" not in container)


def _state(run: ContainerRun, status: Json, uid: str) -> Json:
    """Return a copy of the container status `status`, updated with the state in `run`."""
    running = run.started is not None and run.ended is None
    result = {
        **status,
        "restartCount": run.restarts,
        "lastState": run.last_state,
        "started": running and run.has_started,
        "ready": running and run.has_started and run.ready,
    }
    if run.image is not None:
        result["image"] = run.image
    if run.started is not None:
        result["containerID"] = f"process://{uid}/{status['name']}/{run.restarts}"
        result["imageID"] = result.get("image", "")
    if run.reason == REJECTED:
        result["state"] = {"waiting": {"reason": REJECTED, "message": run.message}}
    elif run.ended is not None:
        ended = terminated_state(result, run.exit_code, rfc3339(run.started or run.ended), run.ended)
        result["state"] = {"terminated": ended | {"reason": run.reason or ended["reason"]}}
        if run.message:
            result["state"]["terminated"]["message"] = run.message
    elif run.started is not None:
        result["state"] = {"running": {"startedAt": rfc3339(run.started)}}
    else:
        result["state"] = {"waiting": {"reason": "ContainerCreating"}}
    return result
