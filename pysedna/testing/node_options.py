"""`NodeOptions`, which controls how the pods on simulated nodes behave.

Annotations override the options for a single pod, both in the embedded cluster and in `assert_converges`. An annotation
is named after its option, for example `simulate.pysedna.io/run-seconds`. Invalid values are ignored.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, replace

PREFIX = "simulate.pysedna.io/"
KUBELET_VERSIONS = {"simulated": "v1.0.0-simulated", "process": "v1.0.0-process"}
"""The kubelet versions that the nodes of a local cluster report, by container runtime.

A node that reports any other version is assumed to have a real kubelet.
"""


@dataclass(frozen=True, slots=True)
class NodeOptions:
    """How the containers of a simulated node behave.

    :param start_seconds: seconds that a container takes to start, both at first and after a restart.
    :param run_seconds: seconds that a container runs before it exits. With None, the pod of a Job runs for one second,
        and so does a pod that ``finalize`` waits for. Any other pod runs forever.
    :param exit_code: the code that a container exits with after `run_seconds`.
    :param stop_seconds: seconds that a deleted pod takes to stop, unless its grace period is shorter.
    :param init_seconds: seconds that an init container runs.
    :param init_exit_code: the exit code of init containers.
    :param backoff_base: seconds before the second restart of a container. The delay doubles with each further restart.
        As in a kubelet, the first restart is immediate.
    :param backoff_max: the maximum delay before a restart, in seconds.
    :param heartbeat_seconds: seconds between the status updates of a node.
    """

    start_seconds: float = 0.05
    run_seconds: float | None = None
    exit_code: int = 0
    stop_seconds: float = 0.05
    init_seconds: float = 0.0
    init_exit_code: int = 0
    backoff_base: float = 10.0
    backoff_max: float = 300.0
    heartbeat_seconds: float = 10.0

    def for_pod(self, annotations: Mapping[str, str]) -> NodeOptions:
        """Return these options with the overrides from a pod's annotations applied.

        :param annotations: the pod's annotations, such as ``{"simulate.pysedna.io/run-seconds": "5"}``. Invalid values
            are ignored.
        """
        changes: dict[str, float | None] = {}
        for name in ("start-seconds", "run-seconds", "stop-seconds", "init-seconds"):
            seconds = _number(annotations.get(PREFIX + name))
            if seconds is not None and seconds >= 0:
                changes[name.replace("-", "_")] = seconds
        for name in ("exit-code", "init-exit-code"):
            code = _number(annotations.get(PREFIX + name))
            if code is not None and 0 <= code <= 255 and code == int(code):
                changes[name.replace("-", "_")] = int(code)
        if annotations.get(PREFIX + "run-seconds") == "forever":
            changes["run_seconds"] = None
        return replace(self, **changes) if changes else self  # type: ignore[arg-type]


def _number(text: str | None) -> float | None:
    try:
        value = float(text) if text is not None else math.nan
    except ValueError:
        return None
    return value if math.isfinite(value) else None
