"""The embedded cluster: an API server with controllers in this process. See docs/howto/localcluster.md."""

from informers.extras import needs_extra
from pysedna.localcluster.errors import (
    ClusterNotRunningError,
    DirectoryError,
    LocalClusterError,
    StartError,
    StateFileError,
)

with needs_extra("localcluster", "the local cluster"):
    from pysedna.localcluster.cluster import LocalCluster
    from pysedna.localcluster.processes.options import ProcessOptions

__all__ = [
    "DirectoryError",
    "LocalCluster",
    "LocalClusterError",
    "ClusterNotRunningError",
    "ProcessOptions",
    "StartError",
    "StateFileError",
]
