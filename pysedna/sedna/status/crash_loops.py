"""Estimates when a container began to crash. Does no I/O.

A pod's status describes only the last run of a container, and the pod's condition Ready changes with every restart. So
the start of a crash loop is counted back from the last crash, with the delays that a kubelet leaves between restarts.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import Any

from informers.objects import unix_time

CRASHING = 600.0  # seconds that a container has to run before the kubelet resets its crash backoff
_FIRST_DELAYS = (0.0, 10.0, 20.0, 40.0, 80.0, 160.0)  # the kubelet's delays before the first restarts in a row
_LONGEST_DELAY = 300.0
_BACK_OFF = re.compile(r"back-off (?:(\d{1,4})m)?(\d{1,4})s")


def first_crash(container: Mapping[str, Any]) -> float | None:
    """Return the Unix time, on the node's clock, of the first of a container's crashes in a row, or None if unknown.

    :param container: the status of a container whose last run has failed.
    """
    state, previous = container.get("state") or {}, (container.get("lastState") or {}).get("terminated")
    crash = previous or state.get("terminated") or {}
    if (ended := unix_time(crash.get("finishedAt"), None)) is None:
        return None
    run = ended - unix_time(crash.get("startedAt"), ended)
    if previous is None or run >= CRASHING:
        return ended
    next_run = state.get("running") or state.get("terminated") or {}
    restarts = max(0, (container.get("restartCount") or 0) - bool(next_run))  # before the run that has crashed
    delay = unix_time(next_run.get("startedAt"), math.inf) - ended
    if announced := _BACK_OFF.search((state.get("waiting") or {}).get("message") or ""):
        delay = 60 * int(announced[1] or 0) + int(announced[2])
    if delay < _LONGEST_DELAY:
        # The count includes restarts from long ago. The delay, which doubles, tells how many belong to this loop.
        restarts = min(restarts, sum(earlier < 0.75 * delay for earlier in _FIRST_DELAYS))
    waited = sum(_FIRST_DELAYS[:restarts]) + _LONGEST_DELAY * max(0, restarts - len(_FIRST_DELAYS))
    return float(ended - waited - restarts * run)
