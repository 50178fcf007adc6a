"""Makes objects safe to use in the child process after `os.fork`.

The child has only the thread that called `fork`. If another thread held a lock, that lock stays locked in the child.
The child also shares its sockets with the parent. So each object with threads, locks or sockets registers a repair
function, which fixes the child's copy of the object. The registry of these functions is global, because a fork affects
the whole process, and because Python cannot unregister a fork handler.
"""

import os
import socket
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any
from weakref import WeakKeyDictionary

_repairs: WeakKeyDictionary[Any, Callable[[Any], None]] = WeakKeyDictionary()


def after_fork[T](owner: T, repair: Callable[[T], None]) -> None:
    """Call ``repair(owner)`` in every child process that is forked while `owner` exists.

    Each owner has only one repair function, so a second registration replaces the first.

    :param owner: the object to repair. It must be fully initialized, because another thread may fork at any moment
    :param repair: repairs the object in the child. The function must not acquire a lock inherited from the parent. Do
        not pass a bound method of `owner`, or any function that refers to `owner`, because `owner` would never be freed
    """
    _repairs[owner] = repair


def disown_socket(sock: socket.socket) -> None:
    """Make this process's copy of a socket behave as if the peer had closed it. Other processes are not affected.

    The file descriptor is redirected to a socket whose peer is closed. If the descriptor were closed instead, its
    number could be reused, and objects that still have that number would then access an unrelated file.
    """
    if sock.fileno() != -1:
        replacement, peer = socket.socketpair()
        with replacement, peer:
            os.dup2(replacement.fileno(), sock.fileno(), inheritable=False)


def _repair_all() -> None:
    with ExitStack() as calls:  # an ExitStack calls every repair function, even if one of them raises
        for owner, repair in _repairs.items():
            calls.callback(repair, owner)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_repair_all)
