"""`Managers`: two replicas of `pysedna manager`, whose leader a test can kill."""

import itertools
import re
import resource
import sys
from contextlib import suppress
from pathlib import Path

from pysedna.testing import ControlPlane, ServerNotRunningError
from pysedna.testing.control_plane.process import Server

_OPTIONS = ("--lease-namespace=default", "--lease-duration=5", "--renew-deadline=4", "--retry-period=0.5", "--http=")


class Managers:
    """The replicas write their logs to the folder of the control plane.

    `kills` counts the leaders that were killed. `cpu_seconds` is the CPU time of all replicas that were killed, and
    `peak_mib` is the most memory that one of them has held.
    """

    def __init__(self, plane: ControlPlane) -> None:
        self.kills, self.cpu_seconds, self.peak_mib = 0, 0.0, 0
        self._plane = plane
        self._identities = (f"manager-{number}" for number in itertools.count())
        self._replicas: dict[str, Server] = {}

    def __str__(self) -> str:
        return f"{self.kills} kills, {self.cpu_seconds:.0f} s of CPU time, at most {self.peak_mib} MiB"

    def keep_running(self) -> None:
        """Start the replicas that are missing. On a busy machine, a leader may lose its Lease and exit."""
        for identity, replica in [*self._replicas.items()]:
            if not replica.running:
                self._kill(identity)
        while len(self._replicas) < 2:
            identity = next(self._identities)
            options = [f"--kubeconfig={self._plane.kubeconfig}", f"--identity={identity}", *_OPTIONS]
            self._replicas[identity] = Server(identity, directory=self._plane.folder, temporary=False)
            self._replicas[identity].start([sys.executable, "-m", "pysedna", "manager", *options])

    def kill_leader(self) -> bool:
        """Send SIGKILL to the leader. Return False if no replica leads."""
        lease = self._plane.client.resource("coordination.k8s.io/v1", "Lease").get("default/pysedna-manager")
        if (leader := lease["spec"].get("holderIdentity")) not in self._replicas:
            return False
        self._kill(leader)
        self.kills += 1
        return True

    def stop(self) -> None:
        for identity in [*self._replicas]:
            self._kill(identity)

    def _kill(self, identity: str) -> None:
        with suppress(ServerNotRunningError, OSError, IndexError):  # the replica has exited already
            status = Path(f"/proc/{self._replicas[identity].pid}/status").read_text()
            self.peak_mib = max(self.peak_mib, int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) >> 10)
        before = _cpu_seconds_of_ended_children()
        self._replicas.pop(identity).kill()
        self.cpu_seconds += _cpu_seconds_of_ended_children() - before


def _cpu_seconds_of_ended_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
