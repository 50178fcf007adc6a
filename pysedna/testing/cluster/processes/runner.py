"""Runs pods as processes, by carrying out the decisions of `pods.sync_pod` and writing the pod statuses."""

import shutil
import threading
import time
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from informers import ConflictError, Event, Lister, NotFoundError, Object, ObjectKey
from informers.kinds import POD
from pysedna.controller import Context, EventRecorder, Result
from pysedna.testing.apiserver.builtin.addresses import PODS, loopback_address
from pysedna.testing.cluster.errors import CreateContainerError
from pysedna.testing.cluster.processes.launching import Launcher
from pysedna.testing.cluster.processes.layout import Layout
from pysedna.testing.cluster.processes.options import ProcessOptions
from pysedna.testing.cluster.processes.pod_processes import PodProcesses
from pysedna.testing.cluster.processes.pods import PodStep, sync_pod
from pysedna.testing.cluster.processes.runs import REJECTED, ContainerRun, run_from_status, with_probes
from pysedna.testing.cluster.statuses import requeue_at, write_pod_status

_SOON = 0.05
_STOP_SECONDS = 2.0  # the grace period of all pods when the cluster stops


class ProcessRunner:
    """Reconciles the pods that run as processes.

    The runner is also added to the manager as a runnable, so that it can end all processes when the manager stops.

    `nodes` maps each node's name to its address. The attribute `on_change` is called with the key of a pod when one of
    the pod's containers starts or ends.
    """

    name = "process-runner"

    def __init__(
        self,
        pods: Lister,
        nodes: Mapping[str, str],
        layout: Layout,
        launcher: Launcher,
        options: ProcessOptions,
        recorder: EventRecorder,
    ) -> None:
        self._pods = pods
        self._nodes = nodes
        self._layout = layout
        self._launcher = launcher
        self._options = options
        self._recorder = recorder
        self._lock = threading.Lock()
        self._known: dict[ObjectKey, PodProcesses] = {}
        self._stopping = False
        self.on_change = _ignore

    def concerns(self, event: Event) -> bool:
        """Return whether the event is about a pod that is bound to one of the process nodes."""
        obj = event.new if event.new is not None else event.old
        return obj is not None and obj["spec"].get("nodeName") in self._nodes

    def run(self, stop: threading.Event) -> None:
        """Remove the files of pods that no longer exist. Then wait for `stop`, and end all processes."""
        self._remove_old_files()
        stop.wait()
        with self._lock:
            self._stopping = True
            processes = [process for pod in self._known.values() for process in pod.close()]
        for process in processes:
            process.stop(_STOP_SECONDS)
        deadline = time.monotonic() + _STOP_SECONDS
        for process in processes:
            process.wait(max(0.0, deadline - time.monotonic()))
        for process in processes:
            process.kill()

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        """Start and stop the containers of one pod as needed, and write the pod's status."""
        pod = self._pods.get(key)
        if pod is None:
            self._forget(key)
            return None
        known = self._adopt(pod)
        if known is None:
            return None
        step = self._step(pod, known)
        try:
            write_pod_status(context, pod, step.status)
            if step.remove:
                known.remove()
                context.client.resource(POD).delete(key, uid=pod.uid, grace_period=0)
        except ConflictError as error:
            context.log.debug("updating the status of pod %s failed, retrying: %s", key, error)
            return Result(requeue_after=_SOON)
        except NotFoundError:
            self._forget(key)
            return None
        return None if step.wake is None else requeue_at(step.wake, time.time())

    def processes_of(self, key: ObjectKey) -> PodProcesses | None:
        """Return the processes of a pod, or None if this runner does not track the pod."""
        with self._lock:
            return self._known.get(key)

    def _step(self, pod: Object, known: PodProcesses) -> PodStep:
        step = self._sync(pod, known)
        if step.start:
            for name, run in step.start.items():
                self._start({**pod.to_dict(), "status": step.status}, name, run, known)
            step = self._sync(pod, known)
        for name in step.stop:
            known.stop(name, _grace_of(pod))
        return step

    def _sync(self, pod: Object, known: PodProcesses) -> PodStep:
        host = self._nodes[pod["spec"]["nodeName"]]
        return sync_pod(pod.to_dict(), known.runs, time.time(), self._options, pod_ip=known.address, host_ip=host)

    def _start(self, pod: Mapping[str, Any], name: str, run: ContainerRun, known: PodProcesses) -> None:
        spec = pod["spec"]
        containers = [*(spec.get("initContainers") or ()), *spec["containers"]]
        container = next(entry for entry in containers if entry["name"] == name)
        try:
            launch = self._launcher.prepare(pod, container, run.restarts)
            known.start(name, replace(with_probes(run, container), image=container.get("image")), launch)
        except (CreateContainerError, OSError) as error:
            before = known.runs.get(name)
            if before is None or before.message != str(error):
                self._recorder.event(pod, "Warning", "Failed", f"container {name}: {error}")
            known.record(name, replace(run, ended=time.time(), reason=REJECTED, message=str(error)))

    def _adopt(self, pod: Object) -> PodProcesses | None:
        """Return the processes of a pod, and start tracking the pod if it is new.

        If the node is stopping, a new pod is not tracked, and the result is None.
        """
        known = self.processes_of(pod.key)
        if known is not None and known.uid != pod.uid:  # the pod was deleted by force, and created again
            self._forget(pod.key)
            known = None
        if known is not None:
            return known
        status = pod.get("status") or {}
        runs = {
            entry["name"]: run
            for field in ("initContainerStatuses", "containerStatuses")
            for entry in status.get(field) or ()
            if (run := run_from_status(entry, time.time())) is not None
        }
        layout = self._layout.pod(pod.uid)
        known = PodProcesses(pod.uid, self._address_of(pod), layout, runs, lambda: self.on_change(pod.key))
        with self._lock:
            if self._stopping:
                return None
            self._known[pod.key] = known
        return known

    def _address_of(self, pod: Object) -> str:
        if pod["spec"].get("hostNetwork"):
            return self._nodes[pod["spec"]["nodeName"]]
        with self._lock:
            return loopback_address(PODS, pod.uid, (known.address for known in self._known.values()))

    def _remove_old_files(self) -> None:
        """Delete the directories of pods that no longer exist."""
        # List the pod directories first and the Pod objects second. In the opposite order, a pod that is created
        # between the two listings would seem not to exist, and its directory would be deleted.
        directories = [*self._layout.pods.glob("*")]
        present = {pod.uid for pod in self._pods.list()}
        for directory in directories:
            if directory.name not in present:
                shutil.rmtree(directory, ignore_errors=True)

    def _forget(self, key: ObjectKey) -> None:
        with self._lock:
            known = self._known.pop(key, None)
        if known is not None:
            known.remove()


def _grace_of(pod: Object) -> float:
    seconds = pod.get("metadata", {}).get("deletionGracePeriodSeconds")
    return float(pod["spec"].get("terminationGracePeriodSeconds", 30) if seconds is None else seconds)


def _ignore(key: ObjectKey) -> None:
    """Do nothing. This function is the placeholder for `ProcessRunner.on_change` until the real callback is set."""
