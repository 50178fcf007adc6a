"""Runs the demo's manager replicas as separate processes, which elect a leader and can be killed.

The current leader is read from the Lease. Each replica logs to its own file. All replicas exit when the demo ends, even
if the demo crashes.
"""

import sys
import threading
from pathlib import Path

from informers import Client, Object, ObjectKey
from pysedna.sedna.demo.errors import StepFailed
from pysedna.testing.control_plane.process import Server

LEASE = "pysedna-manager"
NAMES = ("manager-a", "manager-b")
# These leader election durations are short, so that another replica takes over within seconds. Their ratios to each
# other are about the same as in the manager's defaults.
LEASE_DURATION, RENEW_DEADLINE, RETRY_PERIOD = 5.0, 3.5, 0.7
STOP_SECONDS = 5.0
RESTART_SECONDS = 1.0


class Replicas:
    """Two `pysedna manager` processes that share a Lease. Call `start` only once.

    A replica that exits is restarted, as in a Deployment. This is needed because on a busy machine the leader might
    fail to renew the Lease in time, and then exits.

    :param edge: the address on which the leader serves edge nodes and receives the reports of workers. All replicas
        use the same address, as if they were behind a Service.
    """

    def __init__(self, client: Client, kubeconfig: Path, namespace: str, directory: Path, *, edge: str) -> None:
        self._leases = client.resource("coordination.k8s.io/v1", "Lease")
        self._kubeconfig = kubeconfig
        self._edge = edge
        self._key = ObjectKey(namespace, LEASE)
        self._servers = {name: Server(name, directory=directory, temporary=False) for name in NAMES}
        self._killed: set[str] = set()
        self._lock = threading.Lock()  # prevents a replica from being killed and restarted at the same time
        self._stopping = threading.Event()
        self._restarter = threading.Thread(target=self._restart_exited, name="demo-replicas", daemon=True)

    def start(self) -> None:
        """Start all replicas, without waiting until they are ready."""
        # A replica that finds no Lease waits for one lease duration before it becomes the leader. To avoid this delay,
        # create a Lease without a holder, which a replica can acquire at once.
        self._leases.create({"metadata": {"namespace": self._key.namespace, "name": self._key.name}})
        for name, server in self._servers.items():
            server.start(self._command(name))
        self._restarter.start()

    def revive(self) -> None:
        """Let the replicas that were killed start again."""
        self._killed.clear()

    def stop(self) -> None:
        """Stop the replicas one after the other, and kill those that do not exit within a few seconds."""
        self._stopping.set()
        if self._restarter.is_alive():
            self._restarter.join()
        for server in self._servers.values():
            server.stop(STOP_SECONDS)

    def wait_for_other_holder(self, identity: str, timeout: float) -> str:
        """Wait until a replica other than `identity` holds the Lease. Raises StepFailed after `timeout` seconds."""
        try:
            lease = self._leases.wait_until(self._key, lambda obj: _holder(obj) not in ("", identity), timeout)
        except TimeoutError:
            raise StepFailed(f"no other manager acquired the Lease within {timeout:g} s") from None
        return _holder(lease)

    def kill(self, identity: str) -> None:
        """Kill the replica with this identity, and keep it from being restarted until `revive` is called.

        It is not an error if the replica has just exited. Raises StepFailed if no replica has this identity.
        """
        if identity not in self._servers:
            raise StepFailed(f"the holder of the Lease, {identity!r}, is not a replica of this demo")
        with self._lock:
            self._killed.add(identity)
            self._servers[identity].kill()

    def _restart_exited(self) -> None:
        while not self._stopping.wait(RESTART_SECONDS):
            for name, server in self._servers.items():
                with self._lock:
                    if not server.running and name not in self._killed:
                        server.start(self._command(name))

    def _command(self, name: str) -> list[str]:
        options = {
            "--kubeconfig": str(self._kubeconfig),
            "--namespace": self._key.namespace,
            "--identity": name,
            "--lease-name": self._key.name,
            "--lease-namespace": self._key.namespace,
            "--lease-duration": str(LEASE_DURATION),
            "--renew-deadline": str(RENEW_DEADLINE),
            "--retry-period": str(RETRY_PERIOD),
            "--http": "127.0.0.1:0",
            "--edge": self._edge,
            "--local-controller-server": f"http://{self._edge}",
        }
        return [sys.executable, "-m", "pysedna", "manager", "--leader-elect", "--edge-any-client"] + [
            word for pair in options.items() for word in pair
        ]


def _holder(lease: Object | None) -> str:
    return str((lease.get("spec", {}).get("holderIdentity") if lease else None) or "")
