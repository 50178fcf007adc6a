"""What one job with many pods costs, in pysedna and in controller-runtime. The programs are in peers/.

Each program prints a line for each reconcile. The benchmark writes the statuses of the pods, as their kubelets would.
"""

import statistics
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from operators import GO, OURS, builds
from peers.training import CRD, POD
from process import Process
from programs import PEERS
from report import Figures, Table
from setting import Setting

from informers.objects import rfc3339

TRAINING = ("example.com/v1", "Training")
CREATION, EVENT, PER_POD = "creation, CPU ms per pod", "one event, CPU ms", "one event, CPU µs per pod"
LIFE, RECONCILES, MEMORY = "life, CPU ms per pod", "life, reconciles", "peak MB"
EVENTS = {100: 7, 1000: 20}
"""How many single events are measured, by the number of pods. Go's times for the large job scatter threefold."""
WRITES_PER_SECOND = 100
REST_SECONDS = 1.2  # pysedna lets a status event wait for up to a second

ABOUT = """
In this benchmark, one job has {few:,} or {many:,} pods. The operator creates the pods, and counts them by phase in the
job's status. Both operators have one worker, and neither updates a pod that exists. All times are CPU times of the
operator.

- *One event* is the cost of a change to the status of one pod. It is the mean of {events[100]} such changes in
  the small job, and of {events[1000]} in the large job.
- In the *life* of the job, each pod becomes Running and later Succeeded, with at most {rate} changes per second.
"""


def compare(setting: Setting) -> Table:
    """Measure the operators in pysedna and controller-runtime, each with a job of 100 pods and a job of 1,000 pods."""
    few, many = map(setting.size, EVENTS)
    table = Table("One job with many pods", ABOUT.format(few=few, many=many, events=EVENTS, rate=WRITES_PER_SECOND))
    rows = {
        f"{library}, {setting.size(size):,} pods": (library, setting.size(size), setting.size(events))
        for size, events in EVENTS.items()
        for library in (GO, OURS)
    }
    known = builds(setting.programs, (GO, OURS))
    table.builds = {row: known[library] for row, (library, *_) in rows.items()}
    setting.cluster.install_crds([CRD])
    table.measure({row: partial(measure, setting, *arguments) for row, arguments in rows.items()}, setting.rounds)
    return table


def measure(setting: Setting, library: str, size: int, event_count: int) -> Figures:
    """Let an operator run one job in a new namespace."""
    cluster, programs = setting.cluster, setting.programs
    cluster.clear("pods", "example.com/trainings")
    namespace = cluster.new_namespace()
    pods, jobs = cluster.client.resource(*POD), cluster.client.resource(*TRAINING)
    command = (
        programs.go.command("training", namespace)
        if library == GO
        else programs.operator(PEERS / "training.py", namespace)
    )

    def cost(action: Callable[[], object], is_done: Callable[[], bool] = lambda: True) -> tuple[float, int]:
        """Return the CPU milliseconds and the reconciles that follow from `action`."""
        cpu, reconciles = operator.cpu(), operator.line_count
        action()
        operator.wait_until(lambda: operator.line_count > reconciles and is_done(), "it had handled the change")
        operator.wait_until_idle(0.1)
        return 1000 * (operator.cpu() - cpu), operator.line_count - reconciles

    def report(rank: int, phase: str, message: str = "") -> None:
        status = {"status": pod_status(phase) | {"message": message}}
        pods.patch(f"{namespace}/job-{rank}", status, subresource="status", field_manager="kubelet")

    def report_all(phase: str) -> None:
        began = time.monotonic()
        for rank in range(size):
            time.sleep(max(0.0, began + rank / WRITES_PER_SECOND - time.monotonic()))
            report(rank, phase)

    def has_counted(phase: str) -> bool:
        return bool(jobs.get(f"{namespace}/job").get("status", {}).get(phase.lower()) == size)

    def has_pods() -> bool:
        return len(pods.list(namespace=namespace, metadata_only=True).items) == size

    jobs.create({"metadata": {"name": "job", "namespace": namespace}, "spec": {"replicas": 0}})
    with Process(command, cluster.kubeconfig) as operator:
        operator.wait_until(lambda: operator.line_count, "it had started")
        operator.wait_until_idle()
        creation, _ = cost(partial(jobs.patch, f"{namespace}/job", {"spec": {"replicas": size}}), has_pods)
        start = cost(partial(report_all, "Running"), partial(has_counted, "Running"))
        events = []
        for number in range(event_count):
            time.sleep(0 if setting.quick else REST_SECONDS)
            events.append(cost(partial(report, 0, "Running", f"change {number}"))[0])
        end = cost(partial(report_all, "Succeeded"), partial(has_counted, "Succeeded"))
        return {
            CREATION: creation / size,
            EVENT: statistics.mean(events),
            PER_POD: 1000 * statistics.mean(events) / size,
            LIFE: (start[0] + end[0]) / size,
            RECONCILES: start[1] + end[1],
            MEMORY: operator.peak_mb(),
        }


def pod_status(phase: str) -> dict[str, Any]:
    """Return a status of the size that a kubelet writes."""
    now, is_running = rfc3339(time.time()), phase == "Running"
    ended = {"running": None, "terminated": {"exitCode": 0, "finishedAt": now}}
    container = {"name": "trainer", "image": "example.com/trainer:1.0", "imageID": f"sha256:{'1' * 64}"}
    container_state = {
        "ready": is_running,
        "restartCount": 0,
        "state": {"running": {"startedAt": now}} if is_running else ended,
    }
    types = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
    return {
        "phase": phase,
        "startTime": now,
        "conditions": [{"type": each, "status": str(is_running), "lastTransitionTime": now} for each in types],
        "containerStatuses": [container | container_state],
    }
