"""Exceptions of the real control plane in tests. (Error responses of its API are `informers.errors.ApiError`.)

ControlPlaneError
├── BinariesMissingError    a program is not installed; the message says how to get it, and tests are skipped
├── InstallError            the programs could not be downloaded or verified
├── ServerStartError        a server did not start; the message has the end of its log
├── ServerNotRunningError   the call needs a running control plane
├── ExternalClusterError    the call is not allowed on the cluster of USE_EXISTING_CLUSTER
└── SettingError            (also ValueError) a version or an environment variable is invalid
"""


class ControlPlaneError(Exception):
    """Base class of the exceptions that the control plane raises itself."""


class BinariesMissingError(ControlPlaneError):
    """A program of the control plane is not installed. The message says how to get it."""


class InstallError(ControlPlaneError):
    """The programs of the control plane could not be downloaded or verified."""


class ServerStartError(ControlPlaneError):
    """A server exited, or was not ready in time. The attribute `log` holds the last lines of the server's log."""

    def __init__(self, message: str, *, log: str = "") -> None:
        super().__init__(f"{message}; the end of its log:\n{log}" if log else message)
        self.log = log


class ServerNotRunningError(ControlPlaneError):
    """The control plane, or one of its servers, has not been started or was stopped."""


class ExternalClusterError(ControlPlaneError):
    """The call would stop, freeze or compact an existing cluster, selected with USE_EXISTING_CLUSTER."""

    def __init__(self, action: str) -> None:
        super().__init__(f"cannot {action}: not allowed on an existing cluster (USE_EXISTING_CLUSTER is set)")


class SettingError(ControlPlaneError, ValueError):
    """A version or an environment variable is invalid, or the versions of the programs do not fit together."""
