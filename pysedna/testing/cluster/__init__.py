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
    # The API server imports the CEL engine on first use. If the engine were missing then, a client would get a 500.
    import cel_expr_python  # noqa: F401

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
