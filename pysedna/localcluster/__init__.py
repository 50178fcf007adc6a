"""The embedded cluster: an API server with controllers in this process. See docs/howto/localcluster.md."""

from pysedna.localcluster.errors import FolderError, LocalClusterError, NotRunningError, StartError, StateFileError

try:
    from pysedna.localcluster.cluster import LocalCluster, kubeconfig
    from pysedna.localcluster.processes.options import ProcessOptions
except ModuleNotFoundError as error:
    if (error.name or "").partition(".")[0] not in ("aiohttp", "cel_expr_python", "jsonpatch", "jsonschema"):
        raise
    message = f"pysedna.localcluster needs {error.name}, which is not installed: pip install 'pysedna[localcluster]'"
    raise ModuleNotFoundError(message, name=error.name, path=error.path) from None

__all__ = [
    "FolderError",
    "LocalCluster",
    "LocalClusterError",
    "NotRunningError",
    "ProcessOptions",
    "StartError",
    "StateFileError",
    "kubeconfig",
]
