"""File descriptors that refer to processes.

A Python that was built with old kernel headers, such as conda-forge's Python, lacks `os.pidfd_open` and
`signal.pidfd_send_signal` even on a new kernel. This module therefore makes the system calls directly.
"""

import ctypes
import os

_SEND_SIGNAL = 424
_OPEN = 434
_LIBC = ctypes.CDLL(None, use_errno=True)


def pidfd_open(pid: int) -> int:
    """Return a descriptor that becomes readable when the process exits. Raises ProcessLookupError if it is gone."""
    return _call(_OPEN, pid, 0)


def pidfd_send_signal(descriptor: int, signal: int) -> None:
    """Send a signal to the process. Raises ProcessLookupError if it is gone."""
    _call(_SEND_SIGNAL, descriptor, signal, 0, 0)


def _call(*arguments: int) -> int:
    result: int = _LIBC.syscall(*map(ctypes.c_long, arguments))
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return result
