"""The API server of a run as a process: the embedded cluster, which also logs each Lease that it stores.

It keeps its state in a file, so it can be killed and started again. It ends when its standard input does.
"""

from __future__ import annotations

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
    log = Log(path, "server")
    log.note_stalls()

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
            # If a candidate had to create it, the first term would begin one lease duration later.
            leases.create({"metadata": {"namespace": namespace, "name": name}})
        log("serving")
        sys.stdin.read()


if __name__ == "__main__":
    main(*sys.argv[1:])
