"""A network namespace without a way out, for programs that listen on all addresses or on fixed ports."""

import ctypes
import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pyroute2 import IPRoute

CLONE_NEWNET = 0x40000000


@contextmanager
def loopback_only() -> Iterator[None]:
    """Move this thread into a new network namespace. The threads and processes that it starts inherit it."""
    libc = ctypes.CDLL(None, use_errno=True)
    with Path("/proc/thread-self/ns/net").open("rb") as outside:
        if libc.unshare(CLONE_NEWNET) != 0:
            reason = os.strerror(ctypes.get_errno())
            raise OSError(f"cannot make a network namespace ({reason}): run the tests as root, or under `unshare -rn`")
        try:
            with IPRoute() as route:
                route.link("set", index=socket.if_nametoindex("lo"), state="up")
            yield
        finally:
            assert libc.setns(outside.fileno(), CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
