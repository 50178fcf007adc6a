"""The program of the API server: an embedded cluster that writes a log entry whenever it stores the Lease.

The cluster keeps its objects in a file, so the tests can kill the server and start it again.
"""

import sys
from contextlib import suppress
from unittest import mock

from examples.network_partition.log import Log
from informers import AlreadyExistsError
from pysedna.testing.apiserver.store import Event
from pysedna.testing.cluster import LocalCluster
from pysedna.testing.cluster.state_file import StateFile

PORT = 8080
LEASE = "default/election"


def main(path: str, state: str) -> None:
    """Serve until standard input is closed. `path` is the log, and `state` is the file for the cluster's objects."""
    log = Log(path, "server")
    log.note_stalls()

    # A watch would report a write some time after it happened. The state file sees the write before any client does.
    class LoggedStateFile(StateFile):
        def append(self, event: Event) -> None:
            super().append(event)
            if event.resource.kind == "Lease":
                spec = event.stored.object.get("spec") or {}
                log("stored", spec.get("leaseTransitions") or 0, spec.get("holderIdentity") or "")

    with (
        mock.patch("pysedna.testing.cluster.http.server.StateFile", LoggedStateFile),
        LocalCluster(host="0.0.0.0", port=PORT, state=state, controllers=False, nodes=()) as cluster,
    ):
        namespace, _, name = LEASE.partition("/")
        leases = cluster.client.resource("coordination.k8s.io/v1", "Lease")
        with suppress(AlreadyExistsError):
            # If a candidate had to create the Lease, the first term would begin one lease duration later.
            leases.create({"metadata": {"namespace": namespace, "name": name}})
        log("serving")
        sys.stdin.read()


if __name__ == "__main__":
    main(*sys.argv[1:])
