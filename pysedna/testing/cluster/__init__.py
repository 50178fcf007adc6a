"""The embedded cluster: an API server with controllers in this process.

docs/howto/localcluster.md is the guide, and docs/reference/pysedna.testing.rst lists the differences from Kubernetes.
"""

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
