"""Tracks the processes of one pod, and the latest run (execution) of each container. The class is thread-safe."""

import shutil
import threading
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from pysedna.testing.cluster.processes.layout import PodLayout
from pysedna.testing.cluster.processes.process import Process
from pysedna.testing.cluster.processes.runs import ContainerRun


class PodProcesses:
    """Starts and stops the containers of a pod.

    :param runs: the latest run (execution) of each container. The mapping is empty unless this node already ran the pod
        before the node was restarted.
    :param changed: called when a container has started or ended, or when a probe has changed the container's state.
    """

    def __init__(
        self, uid: str, address: str, layout: PodLayout, runs: Mapping[str, ContainerRun], changed: Callable[[], None]
    ) -> None:
        self.uid = uid
        self.address = address
        self.layout = layout
        self._changed = changed
        self._lock = threading.Lock()
        self._runs = dict(runs)
        self._processes: dict[str, Process] = {}
        self._closed = False

    @property
    def runs(self) -> dict[str, ContainerRun]:
        """The state of the latest execution of each container, by container name."""
        with self._lock:
            return dict(self._runs)

    def start(self, container: str, run: ContainerRun, launch: Mapping[str, Any]) -> None:
        """Start a container, unless the node is stopping."""

        def report(changes: Mapping[str, Any]) -> None:
            self.update(container, run.restarts, **changes)

        with self._lock:
            if not self._closed:
                self._processes[container] = Process(launch, self.layout.launch(container), report)
                self._runs[container] = run

    def record(self, container: str, run: ContainerRun) -> None:
        """Record a failed attempt to start a container."""
        with self._lock:
            self._runs[container] = run

    def update(self, container: str, restarts: int, **changes: Any) -> None:
        """Update the fields of a container's current `ContainerRun`.

        Do nothing if the container's restart count is no longer `restarts`, because the changes are then outdated.
        """
        with self._lock:
            run = self._runs[container]
            if run.restarts != restarts or replace(run, **changes) == run:
                return
            self._runs[container] = replace(run, **changes)
        self._changed()

    def stop(self, container: str, grace: float) -> None:
        """Ask the processes of a container to exit within `grace` seconds, and return without waiting."""
        with self._lock:
            process = self._processes.get(container)
        if process is not None:
            process.stop(grace)

    def close(self) -> list[Process]:
        """Prevent further containers from starting, and return the processes that may still be running."""
        with self._lock:
            self._closed = True
            return [*self._processes.values()]

    def remove(self) -> None:
        """Kill all remaining processes, and delete the files of the pod."""
        for process in self.close():
            process.kill()
        shutil.rmtree(self.layout.directory, ignore_errors=True)
