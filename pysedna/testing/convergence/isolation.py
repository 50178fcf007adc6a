"""Keeps the code under test from reaching real systems, because the check invents deletions and repeats every call."""

from __future__ import annotations

import functools
import inspect
import sys
import threading
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any
from unittest import mock
from weakref import WeakSet

from pysedna.controller.diff.side_effects import CONNECTIONS, LOOKUP, PROGRAMS, describe_address

# A lookup counts as a connection, because some compiled clients, such as psycopg, look up their host in Python.
_EVENTS = frozenset({LOOKUP, *CONNECTIONS, *PROGRAMS})
_REMEDIES = (
    "assert_converges invents deletions, so it lets no call reach a real system. Replace that system with a fake. "
    "Or, if the system exists only for this test, pass reset= with a function that resets it."
)


class _Guard:
    """Rejects the side effects of the threads that run a check, and of the threads that these have started.

    Other threads, such as those of a fixture's server, are left alone.
    """

    def __init__(self) -> None:
        self.threads: WeakSet[threading.Thread] = WeakSet()
        self.rejected: list[PermissionError] | None = None
        """The errors of the current run, or None between runs."""

    def check(self, event: str, arguments: tuple[Any, ...]) -> None:
        if self.rejected is None or threading.current_thread() not in self.threads:
            return
        if action := _action(event, arguments):
            self.rejected.append(error := PermissionError(f"the test tried to {action}. {_REMEDIES}"))
            error.add_note("".join(["The call:\n", *traceback.format_list(_callers())]).rstrip())
            raise error


@functools.cache
def _guard() -> _Guard:
    """Return the one guard of the process, because an audit hook cannot be removed."""
    guard = _Guard()

    def hook(event: str, arguments: tuple[Any, ...]) -> None:
        if event in _EVENTS:
            guard.check(event, arguments)

    sys.addaudithook(hook)
    return guard


@contextmanager
def isolated() -> Iterator[None]:
    """Reject connections and subprocesses within the block. Then raise AssertionError, even if the error was caught."""
    guard, rejected = _guard(), list[PermissionError]()
    guard.threads.add(threading.current_thread())
    guard.rejected, start = rejected, threading.Thread.start

    def start_guarded(thread: threading.Thread) -> None:
        if threading.current_thread() in guard.threads:
            guard.threads.add(thread)
        start(thread)

    try:
        with mock.patch.object(threading.Thread, "start", start_guarded):
            yield
    except Exception:  # any other failure is probably a consequence
        if not rejected:
            raise
    finally:
        guard.rejected = None
    if rejected:
        raise AssertionError("\n".join([str(rejected[0]), *rejected[0].__notes__]))


def _action(event: str, arguments: tuple[Any, ...]) -> str | None:
    if event in PROGRAMS:
        return "start a subprocess"  # without its arguments, which may contain a password
    address = arguments[:2] if event == LOOKUP else arguments[1]
    # Where the system lacks socket pairs, the event loop connects to itself.
    is_pair = any(frame.f_code.co_name.endswith("socketpair") for frame, _ in _stack())
    return None if address is None or is_pair else f"connect to {describe_address(address)}"


def _callers() -> list[traceback.FrameSummary]:
    """Return the two innermost frames of the user's own code, the outer one first."""
    frames = []
    for frame, line in _stack():
        package, file = frame.f_globals.get("__name__", "").partition(".")[0], frame.f_code.co_filename
        if package not in (*sys.stdlib_module_names, "pysedna", "informers") and "site-packages" not in file:
            frames.append((frame, line))
    return [*reversed(traceback.StackSummary.extract(iter(frames[:2])))]


def _stack() -> list[tuple[FrameType, int]]:
    return [*traceback.walk_stack(inspect.currentframe())]
