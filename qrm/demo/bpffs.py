"""A private BPF file system for the demo.

The file system is not mounted anywhere, so the demo cannot touch existing pinned maps or leave its own maps behind.
"""

import ctypes
import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager

from qrm.errors import BpfError

_FSOPEN, _FSCONFIG, _FSMOUNT = 430, 431, 432  # system call numbers; glibc has no wrappers for these calls before 2.36
_CLOEXEC, _FSCONFIG_CMD_CREATE = 1, 6
_REMEDIES = {
    errno.EPERM: "this needs CAP_SYS_ADMIN, so run it as root, outside of a container",
    errno.ENODEV: "this kernel was built without CONFIG_BPF_SYSCALL",
    errno.ENOSYS: "this needs Linux 5.2 or newer, outside of a container",
}


@contextmanager
def private_bpffs() -> Iterator[int]:
    """Create an empty BPF file system, and yield a file descriptor of its root directory.

    The root directory is accessible as `/proc/self/fd/NUMBER`. The kernel removes the file system and its pins when the
    last copy of the descriptor is closed. This also happens if the processes that hold a copy are killed. See
    fsmount(2).

    :raises BpfError: the kernel has no BPF file system, or this process may not create one
    """
    context = _system_call(_FSOPEN, b"bpf", _CLOEXEC)
    try:
        _system_call(_FSCONFIG, context, _FSCONFIG_CMD_CREATE, None, None, 0)
        root = _system_call(_FSMOUNT, context, _CLOEXEC, 0)
    finally:
        os.close(context)
    try:
        yield root
    finally:
        os.close(root)


def _system_call(number: int, *arguments: int | bytes | None) -> int:
    result: int = ctypes.CDLL(None, use_errno=True).syscall(number, *arguments)
    if result < 0:
        code = ctypes.get_errno()
        remedy = f"; {_REMEDIES[code]}" if code in _REMEDIES else ""
        raise BpfError(code, f"cannot create a BPF file system: {os.strerror(code)}{remedy}")
    return result
