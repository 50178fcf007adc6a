"""Runs the startup, readiness and liveness probes of containers that run as processes."""

import http.client
import socket
import ssl
import subprocess
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from informers import Lister, Object, ObjectKey
from pysedna.controller import Context, EventRecorder, Result
from pysedna.testing.cluster.processes.pod_processes import PodProcesses
from pysedna.testing.cluster.processes.probes import (
    READINESS,
    ProbeResults,
    active,
    decides,
    first,
    period_of,
    port_number,
    record_result,
)
from pysedna.testing.cluster.processes.process import SHIM
from pysedna.testing.cluster.processes.runs import ContainerRun
from pysedna.testing.cluster.statuses import requeue_at


@dataclass(frozen=True, slots=True)
class ProbeTarget:
    """One probe of a running container. `kind` is the name of the probe's field, such as "readinessProbe"."""

    pod: Object
    processes: PodProcesses
    container: Mapping[str, Any]
    run: ContainerRun
    kind: str

    @property
    def probe(self) -> Mapping[str, Any]:
        found: Mapping[str, Any] = self.container[self.kind]
        return found

    @property
    def identity(self) -> tuple[str, int, str]:
        return self.container["name"], self.run.restarts, self.kind


class Prober:
    """The reconciler that runs the probes that are due. `processes_of` returns the processes of a pod, or None."""

    def __init__(
        self, pods: Lister, processes_of: Callable[[ObjectKey], PodProcesses | None], recorder: EventRecorder
    ) -> None:
        self._pods = pods
        self._processes_of = processes_of
        self._recorder = recorder
        self._tallies: dict[ObjectKey, dict[tuple[str, int, str], ProbeResults]] = {}

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        """Run each due probe of one pod, and act on the results."""
        before = self._tallies.pop(key, {})
        after = {target.identity: self._tally(target, before.get(target.identity)) for target in self._targets(key)}
        if not after:
            return None
        self._tallies[key] = after
        return requeue_at(min(tally.due for tally in after.values()), time.time())

    def _targets(self, key: ObjectKey) -> list[ProbeTarget]:
        """Return the probes that are currently active for a pod. A pod that is being deleted is not probed."""
        processes = self._processes_of(key)
        pod = self._pods.get(key)
        if pod is None:
            return []
        if processes is None or processes.uid != pod.uid or pod.deletion_timestamp is not None:
            return []
        runs = processes.runs
        containers = [*(pod["spec"].get("initContainers") or ()), *pod["spec"]["containers"]]
        running = [(container, runs[container["name"]]) for container in containers if container["name"] in runs]
        return [
            ProbeTarget(pod, processes, container, run, kind)
            for container, run in running
            for kind in active(container, run)
        ]

    def _tally(self, probed: ProbeTarget, tally: ProbeResults | None) -> ProbeResults:
        """Run a probe if it is due, and return its updated results."""
        probe, run, processes = probed.probe, probed.run, probed.processes
        tally = tally or first(probe, run)
        if tally.due > time.time():
            return tally
        launch = processes.layout.launch(probed.container["name"])
        problem = attempt(probe, probed.container, processes.address, launch)
        if problem:
            what = probed.kind.removesuffix("Probe").capitalize()
            self._recorder.event(probed.pod, "Warning", "Unhealthy", f"{what} probe failed: {problem}")
        tally = record_result(tally, not problem, time.time(), period_of(probed.kind, probe, run))
        if decides(tally, probe):
            self._act(probed, succeeded=tally.succeeded)
        return tally

    def _act(self, probed: ProbeTarget, *, succeeded: bool) -> None:
        name, processes = probed.container["name"], probed.processes
        if probed.kind == READINESS:
            processes.update(name, probed.run.restarts, ready=succeeded)
        elif succeeded:
            processes.update(name, probed.run.restarts, has_started=True)
        else:
            what = probed.kind.removesuffix("Probe")
            self._recorder.event(probed.pod, "Normal", "Killing", f"Container {name} failed {what} probe")
            seconds = probed.pod["spec"].get("terminationGracePeriodSeconds", 30)
            processes.stop(name, float(probed.probe.get("terminationGracePeriodSeconds", seconds)))


def attempt(probe: Mapping[str, Any], container: Mapping[str, Any], address: str, launch: Path) -> str:
    """Run a probe once. Return the reason for its failure, or an empty string if it succeeded."""
    seconds = float(probe.get("timeoutSeconds", 1))
    try:
        if "exec" in probe:
            return _execute(probe["exec"]["command"], launch, seconds)
        if "httpGet" in probe:
            return _get(probe["httpGet"], container, address, seconds)
        target = probe["tcpSocket"]
        port = port_number(container, target["port"])
        socket.create_connection((target.get("host") or address, port), seconds).close()
    except (OSError, http.client.HTTPException, ValueError) as error:
        return str(error) or type(error).__name__
    return ""


def _get(target: Mapping[str, Any], container: Mapping[str, Any], address: str, seconds: float) -> str:
    host, port = target.get("host") or address, port_number(container, target["port"])
    connection = http.client.HTTPConnection(host, port, timeout=seconds)
    if target.get("scheme") == "HTTPS":
        connection = http.client.HTTPSConnection(host, port, timeout=seconds, context=ssl._create_unverified_context())
    headers = {header["name"]: header["value"] for header in target.get("httpHeaders") or ()}
    try:
        connection.request("GET", target.get("path") or "/", headers=headers)
        status = connection.getresponse().status
    finally:
        connection.close()
    return "" if 200 <= status < 400 else f"HTTP probe failed with statuscode: {status}"


def _execute(command: list[str], launch: Path, seconds: float) -> str:
    with subprocess.Popen(
        [*SHIM, "exec", str(launch), "-", *command],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    ) as process:
        try:
            output, _ = process.communicate(timeout=seconds)
        except subprocess.TimeoutExpired:
            process.terminate()
            return f"command timed out after {seconds:g} s"
    return "" if process.returncode == 0 else output.decode(errors="replace") or f"exit code {process.returncode}"
