"""Exceptions of the embedded cluster.

Error responses of the cluster's API are not defined here. The client raises them as `informers.errors.ApiError`.
"""


class LocalClusterError(Exception):
    """Base class of the exceptions that this package raises itself."""


class StateFileError(LocalClusterError):
    """The state file cannot be used. The file was left unchanged.

    :param path: the path of the file.
    :param problem: what is wrong with the file.
    """

    def __init__(self, path: str, problem: str) -> None:
        super().__init__(f"state file {path}: {problem}")
        self.path = path
        self.problem = problem


class StartError(LocalClusterError):
    """The server could not start. The message contains the address and the reason."""


class ClusterNotRunningError(LocalClusterError):
    """The cluster has not been started, or was stopped."""


class DirectoryError(LocalClusterError):
    """The directory for the files of process nodes (nodes that run pods as processes) cannot be used.

    The message contains the directory's path and the reason.
    """


class CreateContainerError(LocalClusterError):
    """The container cannot be created as specified. The message becomes part of the pod's status.

    The node tries again to create the container, because a missing object or directory may appear later.
    """
