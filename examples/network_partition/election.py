"""`Election`: an API server and candidates, each of which is a process in its own network namespace.

This module connects `network`, `process` and `log`. The demo and the tests decide which faults happen, and when.
"""

import json
import sys
from collections.abc import Iterable
from contextlib import ExitStack
from dataclasses import asdict
from functools import partial
from pathlib import Path

from examples.network_partition import server
from examples.network_partition.candidate import Options
from examples.network_partition.log import Log, Reader
from examples.network_partition.network import Network
from examples.network_partition.process import Process
from leaderelection import Config
from pysedna.testing.cluster.cluster import kubeconfig


class Election:
    """The network, the processes and the log of one election. Call `close` to end the processes.

    :param folder: an existing folder for the log and for the files of the processes
    :param config: the durations of all candidates
    :param hosts: the names of the network namespaces in which candidates can be started
    :raises PermissionError: this process is not allowed to create network namespaces
    """

    def __init__(self, folder: Path, config: Config, *, hosts: Iterable[str]) -> None:
        self._folder = folder
        self._config = config
        self._path = folder / "log"
        self._stack = ExitStack()
        self.network = self._stack.enter_context(Network(hosts))
        self.log = Log(self._path, "driver")
        """Writes the entries of the program that controls the election."""
        self._stack.callback(self.log.close)
        self.reader = Reader(self._path)
        self._processes: list[Process] = []

    def start_server(self) -> Process:
        """Start the API server without waiting for it. The server logs ``serving`` when it is ready."""
        command = [sys.executable, "-m", server.__name__, str(self._path), str(self._folder / "state")]
        self._processes.insert(0, Process("server", command, self._path, self.network.run_at_server))
        return self._processes[0]

    def start_candidate(self, identity: str, *, host: str) -> Process:
        """Start a candidate in the network namespace `host`."""
        file = self._folder / f"{identity}.kubeconfig"
        file.write_text(json.dumps(kubeconfig(f"http://{self.network.address(host)}:{server.PORT}")))
        options = Options(str(self._path), identity, str(file), server.LEASE, asdict(self._config))
        self._processes.append(Process(identity, options.command(), self._path, partial(self.network.run_at, host)))
        return self._processes[-1]

    def kill(self) -> None:
        """Kill all processes. A normal shutdown takes several seconds if a candidate is waiting for a lost response."""
        for process in self._processes:
            process.kill()

    def close(self) -> None:
        """Shut down the processes, and remove the network. The log is complete when this method returns."""
        with self._stack:
            # The callbacks run in reverse order. The server is first in the list, so a leader can release the Lease.
            for process in self._processes:
                self._stack.callback(process.end)
