"""The errors of this package.

QrmError
├── InvalidOomPriority   (also ValueError)  a pod's annotations ask for a priority that is not allowed
├── InvalidRequest       (also ValueError)  the memory plugin cannot understand a request
├── NotAllocated         (also LookupError) the container has no memory allocated
├── NotEnoughMemory                         the node has no room for the container
└── BpfError             (also OSError)     a BPF call failed, or libbpf is missing
"""

__all__ = [
    "BpfError",
    "InvalidOomPriority",
    "InvalidRequest",
    "NotAllocated",
    "NotEnoughMemory",
    "QrmError",
]


class QrmError(Exception):
    """Base class of all errors of this package."""


class InvalidOomPriority(QrmError, ValueError):
    """A pod's annotations ask for a priority that is not allowed.

    `fallback` is the priority that the node uses instead.
    """

    def __init__(self, message: str, fallback: int) -> None:
        super().__init__(message)
        self.fallback = fallback


class InvalidRequest(QrmError, ValueError):
    """The memory plugin received a request that is incomplete or contradicts itself."""


class NotAllocated(QrmError, LookupError):
    """The container has no memory allocated."""


class NotEnoughMemory(QrmError):
    """The node has no room for the container."""


class BpfError(QrmError, OSError):
    """A BPF call failed, or libbpf is missing. `errno` identifies the cause, and the message suggests a remedy."""

    def __str__(self) -> str:
        return str(self.strerror)
