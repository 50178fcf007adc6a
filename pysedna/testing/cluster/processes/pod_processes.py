"""The processes of one pod, and what is known about the runs of its containers. Thread-safe."""

from __future__ import annotations

import shutil
import threading
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from pysedna.testing.cluster.processes.layout import PodLayout
from pysedna.testing.cluster.processes.process import Process
from pysedna.testing.cluster.processes.runs import ContainerRun


class PodProcesses:
    """Starts and ends the containers of a pod.

    `runs`: the latest runs, if this node ran the pod before it was restarted. `changed` is called when a container has
    started or ended.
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
        """The latest run of each container."""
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
        """Note a run that did not start."""
        with self._lock:
            self._runs[container] = run

    def update(self, container: str, restarts: int, **changes: Any) -> None:
        """Change what is known about a run, unless a later one has begun."""
        with self._lock:
            run = self._runs[container]
            if run.restarts != restarts or replace(run, **changes) == run:
                return
            self._runs[container] = replace(run, **changes)
        self._changed()

    def stop(self, container: str, grace: float) -> None:
        """Ask the processes of a container to end within `grace` seconds. Does not wait."""
        with self._lock:
            process = self._processes.get(container)
        if process is not None:
            process.stop(grace)

    def close(self) -> list[Process]:
        """Start no more containers. Returns the processes that may still run."""
        with self._lock:
            self._closed = True
            return [*self._processes.values()]

    def remove(self) -> None:
        """Kill what still runs, and delete the files of the pod."""
        for process in self.close():
            process.kill()
        shutil.rmtree(self.layout.directory, ignore_errors=True)
