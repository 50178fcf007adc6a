"""Gives a container its own IP address without using a network namespace.

A seccomp filter makes the kernel pause each `bind` and `connect` call and send us a notification. The code calls such a
notification a *question*. We rewrite the address in the caller's memory if necessary, and then let the call continue.
The address is replaced with the pod's address in two cases:

- The container binds to all interfaces or to a non-loopback address. Because the address is replaced, two pods can
  listen on the same port, and other machines cannot reach a pod's ports. A `bind` to port 0 is not changed, because
  such sockets often connect to other machines.
- A `connect` goes to localhost, and the pod itself listens on the requested port.
"""

import _socket
import ctypes
import fcntl
import os
import struct
from contextlib import suppress

TYPE_CHECKING = False
if TYPE_CHECKING or __package__:
    from pysedna.testing.cluster.processes.shim.pidfd import pidfd_open
else:  # when a container is started, this package's directory is run as a script and is on sys.path
    from pidfd import pidfd_open

# For each architecture: the system call numbers of bind, connect and seccomp, and the kernel's AUDIT_ARCH value.
_SYSTEM_CALLS = {"x86_64": (49, 42, 317, 0xC000003E), "aarch64": (200, 203, 277, 0xC00000B7)}
_PIDFD_GETFD = 438
_LOCALHOST, _LOCALHOST_6 = b"\x7f\0\0\1", b"\0" * 15 + b"\1"
_PR_SET_NO_NEW_PRIVS = 38
_FILTER_WITH_LISTENER = (1, 8)
_RECEIVE, _SEND, _CONTINUE = 0xC0502100, 0xC0182101, 1
_ASK, _ALLOW = 0x7FC00000, 0x7FFF0000


def intercept_calls() -> int | None:
    """Install a seccomp filter that intercepts `bind` and `connect` in this process and its children.

    Return the file descriptor that receives the notifications, or None if the filter cannot be installed.
    """
    if os.uname().machine not in _SYSTEM_CALLS:
        return None
    bind, connect, seccomp, architecture = _SYSTEM_CALLS[os.uname().machine]
    steps = [
        (0x20, 0, 0, 4),  # load the architecture
        (0x15, 0, 3, architecture),  # if the call is for a different architecture, allow it
        (0x20, 0, 0, 0),  # load the number of the call
        (0x15, 2, 0, bind),
        (0x15, 1, 0, connect),
        (6, 0, 0, _ALLOW),
        (6, 0, 0, _ASK),
    ]
    program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    whole = ctypes.create_string_buffer(struct.pack("HxxxxxxQ", len(steps), ctypes.addressof(program)))
    libc = ctypes.CDLL(None)
    libc.prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    listener = libc.syscall(seccomp, *_FILTER_WITH_LISTENER, whole)
    return listener if listener >= 0 else None


class Addresses:
    """Answers the seccomp notifications that arrive on the file descriptor `listener`.

    :param own: the IPv4 address of the pod.
    :param ports: a directory that has a file for each port on which the pod listens.
    """

    def __init__(self, listener: int | None, own: str, ports: str) -> None:
        self.listener = listener if listener is not None else -1
        self._own = bytes(int(part) for part in own.split("."))
        self._ports = ports

    def answer(self) -> bool:
        """Answer one seccomp notification. Return False if no process is left that could cause a notification."""
        question = bytearray(80)
        try:
            fcntl.ioctl(self.listener, _RECEIVE, question)
        except FileNotFoundError:
            return True  # the calling process was killed while it waited for our answer
        except OSError:
            return False
        number, thread, _, call = struct.unpack_from("QIIi", question)
        descriptor, pointer = struct.unpack_from("QQ", question, 32)  # the first two arguments
        # An error here means that the intercepted call has invalid arguments, or that the calling process has ended.
        with suppress(OSError, struct.error), open(f"/proc/{thread}/mem", "r+b", buffering=0) as memory:
            memory.seek(pointer)
            offset, change = self._change(call, memory.read(24), thread, descriptor)
            memory.seek(pointer + offset)
            memory.write(change)
        with suppress(OSError):
            fcntl.ioctl(self.listener, _SEND, struct.pack("QqiI", number, 0, 0, _CONTINUE))
        return True

    def _change(self, call: int, address: bytes, thread: int, descriptor: int) -> tuple[int, bytes]:
        """Return the offset and the bytes to write into the `sockaddr` of a `bind` or `connect` call."""
        (family,), port = struct.unpack_from("H", address), int.from_bytes(address[2:4], "big")
        file = os.path.join(self._ports, str(port))
        if call != _SYSTEM_CALLS[os.uname().machine][0]:
            own = family == _socket.AF_INET and address[4:8] == _LOCALHOST and os.path.exists(file)
            return (4, self._own) if own else (0, b"")
        offset, change = replacement(address, self._own)
        if change and family == _socket.AF_INET6 and _is_ipv6_only(thread, descriptor):
            # An IPv6-only socket cannot bind to the pod's IPv4 address, so bind it to any free port on ::1. Clients
            # will not find that port. This is usually no problem, because a program with an IPv6-only socket normally
            # listens on a separate IPv4 socket too.
            return 2, b"\0" * 6 + _LOCALHOST_6
        if change:
            os.close(os.open(file, os.O_CREAT, 0o600))
        return offset, change


def _is_ipv6_only(thread: int, descriptor: int) -> bool:
    """Return whether a socket of another process has IPV6_V6ONLY set, so that it cannot use an IPv4 address."""
    with open(f"/proc/{thread}/status") as file:
        process = next(int(line.split()[1]) for line in file if line.startswith("Tgid:"))
    handle = pidfd_open(process)
    copy = ctypes.CDLL(None).syscall(_PIDFD_GETFD, handle, descriptor, 0)
    os.close(handle)
    if copy < 0:
        return False
    socket = _socket.socket(fileno=copy)
    try:
        return bool(socket.getsockopt(_socket.IPPROTO_IPV6, _socket.IPV6_V6ONLY))
    finally:
        socket.close()


def replacement(address: bytes, own: bytes) -> tuple[int, bytes]:
    """Return the offset and the bytes to write into the `sockaddr` of a `bind` call. Empty bytes mean no change."""
    (family,) = struct.unpack_from("H", address)
    if address[2:4] != b"\0\0":
        if family == _socket.AF_INET and address[4] != 127:
            return 4, own
        if family == _socket.AF_INET6 and address[8:24] != _LOCALHOST_6 and address[18:21] != b"\xff\xff\x7f":
            return 8, b"\0" * 10 + b"\xff\xff" + own
    return 0, b""
