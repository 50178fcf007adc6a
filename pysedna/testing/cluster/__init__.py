"""The embedded cluster: an API server with controllers in this process. See docs/howto/localcluster.md."""

from informers.support import needs_extra
from pysedna.testing.cluster.errors import (
    ClusterNotRunningError,
    DirectoryError,
    LocalClusterError,
    StartError,
    StateFileError,
)

with needs_extra("localcluster", "the local cluster"):
    from pysedna.testing.cluster.cluster import LocalCluster
    from pysedna.testing.cluster.processes.options import ProcessOptions

__all__ = [
    "DirectoryError",
    "LocalCluster",
    "LocalClusterError",
    "ClusterNotRunningError",
    "ProcessOptions",
    "StartError",
    "StateFileError",
]
