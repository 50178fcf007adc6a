"""Repairs objects in the child after `os.fork`.

The child has only the thread that forked. Locks that other threads held stay locked, and sockets are shared with the
parent. An object that has threads, locks or sockets registers a function that makes its copy safe. The registry is
module state because a fork concerns the whole process, and Python cannot unregister a fork handler.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, TypeVar
from weakref import WeakKeyDictionary

T = TypeVar("T")

_repairs: WeakKeyDictionary[Any, Callable[[Any], None]] = WeakKeyDictionary()


def after_fork(owner: T, repair: Callable[[T], None]) -> None:
    """Call ``repair(owner)`` in every child that is forked while `owner` exists. Each owner has one such function.

    :param owner: must be fully initialized, because another thread may fork at once
    :param repair: must not take an inherited lock, nor refer to `owner` as a bound method does
    """
    _repairs[owner] = repair


def disown_socket(sock: socket.socket) -> None:
    """Make this process's copy of a socket look closed by the peer. Other processes can still use theirs.

    The descriptor is replaced instead of closed: objects that still know its number must not reach an unrelated file.
    """
    if sock.fileno() != -1:
        replacement, peer = socket.socketpair()
        with replacement, peer:
            os.dup2(replacement.fileno(), sock.fileno(), inheritable=False)


def _repair_all() -> None:
    with ExitStack() as calls:  # makes all calls, even if one raises
        for owner, repair in _repairs.items():
            calls.callback(repair, owner)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_repair_all)
