"""Keeps the code under test from reaching real systems, because the check invents deletions and repeats every call."""

import functools
import inspect
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from socket import SocketType
from types import FrameType
from typing import Any
from unittest import mock
from weakref import WeakSet

from pysedna.controller.diff.side_effects import CONNECTIONS, LOOKUP, PROGRAMS, describe_address
from pysedna.testing.convergence.compiled_clients import monitor_connect, patched_connect

_REQUEST = "http.client.send"  # a client may have opened its connection before the check
_CLIENT = "pysedna.connect"  # stands for the audit event that a compiled client lacks
_EVENTS = frozenset({LOOKUP, _REQUEST, *CONNECTIONS, *PROGRAMS})
_OURS = ("informers", "pysedna", "workqueue")
_REMEDIES = (
    "assert_converges invents deletions, so it lets no call reach a real system. Replace that system with a fake, for "
    "example through lifespans=. If the system exists only for this test, pass reset= with a function that resets it. "
    "To allow harmless calls, pass offline=False."
)


class _Guard:
    """Rejects the side effects of the threads that run a check, and of the threads that these have given work to.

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
            error.add_note("".join(traceback.format_list(_callers())).rstrip())
            raise error

    def check_client(self, package: str) -> None:
        self.check(_CLIENT, (package,))


@functools.cache
def _guard() -> _Guard:
    """Return the one guard of the process, because an audit hook cannot be removed."""
    guard = _Guard()

    def hook(event: str, arguments: tuple[Any, ...]) -> None:
        if event in _EVENTS:
            guard.check(event, arguments)

    sys.addaudithook(hook)
    monitor_connect(guard.check_client)
    return guard


@contextmanager
def isolated() -> Iterator[None]:
    """Reject connections and subprocesses within the block. Then raise AssertionError, even if the error was caught."""
    guard, rejected = _guard(), list[PermissionError]()
    guard.threads.add(threading.current_thread())
    guard.rejected, start, submit = rejected, threading.Thread.start, ThreadPoolExecutor.submit

    def start_guarded(thread: threading.Thread) -> None:
        if threading.current_thread() in guard.threads:
            guard.threads.add(thread)
        start(thread)

    def submit_guarded(pool: ThreadPoolExecutor, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        is_guarded = threading.current_thread() in guard.threads

        def run() -> Any:
            if is_guarded:  # the pool may have started this thread before the check
                guard.threads.add(threading.current_thread())
            return function(*args, **kwargs)

        return submit(pool, run)

    try:
        with (
            mock.patch.object(threading.Thread, "start", start_guarded),
            mock.patch.object(ThreadPoolExecutor, "submit", submit_guarded),
            patched_connect(guard.check_client),
        ):
            yield
    except Exception:  # any other failure is probably a consequence
        if not rejected:
            raise
    finally:
        guard.rejected = None
    if rejected:
        raise AssertionError("\n".join([str(rejected[0]), *rejected[0].__notes__]))


def _action(event: str, arguments: tuple[Any, ...]) -> str | None:
    """Return what an event is about to do to another system, or None if it does nothing to one."""
    if event in PROGRAMS:  # a command line may contain a password
        return f"start the subprocess {arguments[0]}" if event == "subprocess.Popen" else "start a subprocess"
    if event == _CLIENT:
        return f"connect with {arguments[0]}"
    if event == _REQUEST:
        client = arguments[0]
        return f"send a request to {client.host}:{client.port}" if isinstance(client.sock, SocketType) else None
    # The lookup of a host with a port counts too, because psycopg does only that step in Python.
    address = arguments[:2] if event == LOOKUP else arguments[1]
    # Where the system lacks socket pairs, the event loop connects to itself.
    is_pair = any(frame.f_code.co_name.endswith("socketpair") for frame, _ in _stack())
    return None if arguments[1] is None or is_pair else f"connect to {describe_address(address)}"


def _callers() -> list[traceback.FrameSummary]:
    """Return the two innermost frames of the user's code, or else of other packages, the outer frame first."""
    skipped = {*sys.stdlib_module_names, *_OURS}
    frames = [each for each in _stack() if each[0].f_globals.get("__name__", "").partition(".")[0] not in skipped]
    own = [each for each in frames if "site-packages" not in each[0].f_code.co_filename]
    return [*reversed(traceback.StackSummary.extract(iter((own or frames)[:2])))]


def _stack() -> list[tuple[FrameType, int]]:
    return [*traceback.walk_stack(inspect.currentframe())]
