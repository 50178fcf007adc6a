"""Pure functions that build container statuses as a kubelet does, and decide when a container is restarted.

Both the simulated nodes and the nodes that run pods as processes use these functions.
"""

from collections.abc import Mapping
from typing import Any

from informers import Json
from pysedna.controller import rfc3339
from workqueue.rate_limiters import exponential_delay

KILLED = 143  # 128 + SIGTERM, the exit code of a container that does not handle the signal


def waiting_status(container: Mapping[str, Any], reason: str) -> Json:
    """Return the status of a container that has not run yet."""
    return {
        "name": container["name"],
        "image": container.get("image", ""),
        "imageID": "",
        "ready": False,
        "started": False,
        "restartCount": 0,
        "state": {"waiting": {"reason": reason}},
        "lastState": {},
    }


def stop(status: Json, now: float) -> Json:
    """Return the status of a container after its pod was stopped. A running container exits with the code `KILLED`."""
    if "terminated" in status["state"]:
        return status
    started = status["state"].get("running", {}).get("startedAt")
    if started is None and status.get("lastState", {}).get("terminated"):
        return {**status, "state": status["lastState"], "ready": False, "started": False}
    ended = terminated_state(status, KILLED, started or rfc3339(now), now)
    return {**status, "state": {"terminated": ended}, "ready": False, "started": False}


def exit_code(status: Mapping[str, Any]) -> int | None:
    """Return the exit code of a container, or None if the container is not terminated."""
    ended = status["state"].get("terminated")
    return None if ended is None else int(ended.get("exitCode", 0))


def is_running(status: Mapping[str, Any]) -> bool:
    """Return whether the container is running."""
    return "running" in status["state"]


def restarts(policy: str, code: int) -> bool:
    """Return whether a container that exited with `code` is restarted under the restartPolicy `policy`."""
    return policy == "Always" or (policy == "OnFailure" and code != 0)


def restart_delay(crashes: int, *, base: float, longest: float) -> float:
    """Return the delay in seconds before a restart, after `crashes` exits in a row. The first restart is immediate."""
    return 0.0 if crashes <= 1 else exponential_delay(base, crashes - 2, longest)


def terminated_state(status: Mapping[str, Any], code: int, started: str, now: float) -> Json:
    """Return the `terminated` state of a container that has exited."""
    ended = {
        "exitCode": code,
        "reason": "Completed" if code == 0 else "Error",
        "startedAt": started,
        "finishedAt": rfc3339(now),
    }
    if status.get("containerID"):
        ended["containerID"] = status["containerID"]
    return ended
