"""A worker counts as crashing if it fails repeatedly, however long it runs, but not if its node restarts."""

from typing import Any

import pytest

from informers import Object
from informers.objects import rfc3339
from pysedna.sedna.jobs.reconcile.crashes import repeated_crash

NOW, MINUTE = 2e9, 60.0


def pod(lasted: float, runs_for: float, *, restarts: int = 3, reason: str = "OOMKilled", booted: float = 1e6) -> Any:
    """Return a pod whose container has failed after `lasted` minutes, and has since run for `runs_for` minutes.

    Its node was started `booted` minutes ago.
    """
    started = NOW - runs_for * MINUTE
    ended = {"startedAt": rfc3339(started - 20 - lasted * MINUTE), "finishedAt": rfc3339(started - 20)}
    container = {
        "name": "worker",
        "restartCount": restarts,
        "state": {"running": {"startedAt": rfc3339(started)}},
        "lastState": {"terminated": {**ended, "exitCode": 137, "reason": reason}},
    }
    set_up = rfc3339(NOW - booted * MINUTE)
    conditions = [{"type": "PodReadyToStartContainers", "status": "True", "lastTransitionTime": set_up}]
    status = {"phase": "Running", "containerStatuses": [container], "conditions": conditions}
    return Object.from_dict({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "status": status})


@pytest.mark.parametrize(
    ("worker", "is_crashing"),
    [
        pytest.param(pod(1, 5), True, id="a short run"),
        pytest.param(pod(1, 11), False, id="stable for ten minutes"),
        pytest.param(pod(15, 14), True, id="killed every 15 minutes"),
        pytest.param(pod(15, 31), False, id="stable for twice as long as before"),
        pytest.param(pod(10_000, 60), True, id="fails every week"),
        pytest.param(pod(10_000, 121), False, id="a weekly failure is forgotten after two hours"),
        pytest.param(pod(15, 1, restarts=1), False, id="one failure"),
        pytest.param(pod(15, 1, reason="Unknown"), False, id="a power cut"),
        pytest.param(pod(15, 1, reason="Error", booted=1.1), False, id="an orderly reboot"),
        pytest.param(pod(10_000, 1, booted=10_002), False, id="the first failure since a reboot"),
        pytest.param(pod(15, 1, booted=32), True, id="the second failure since a reboot"),
    ],
)
def test_a_repeated_failure_of_the_worker_itself_counts_until_the_worker_is_stable(
    worker: Object, is_crashing: bool
) -> None:
    assert (repeated_crash(worker, NOW) is not None) == is_crashing
