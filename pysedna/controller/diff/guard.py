"""Keeps the operator's own code from changing anything while it is previewed.

It prevents accidents, and is not a sandbox: audit hooks see neither libraries written in C nor code that evades them.
"""

from __future__ import annotations

import inspect
import sys
from typing import Any

from informers.rest import wrap_new_clients
from pysedna.controller.diff.dry_run import DryRun

WITHOUT_FLAG = "without --allow-side-effects"

_CONNECTIONS = frozenset({"socket.connect", "socket.sendto", "socket.sendmsg"})
_CALLERS_OF_HOOKS = frozenset({"Transport._trace", "Transport._report_warnings"})  # on_request and on_warning
_PROGRAMS = frozenset(
    {
        "subprocess.Popen",
        "_posixsubprocess.fork_exec",
        "os.system",
        "os.exec",
        "os.posix_spawn",
        "os.fork",
        "os.forkpty",
    }
)


def restrict_process(dry_run: DryRun, *, allow_side_effects: bool) -> None:
    """Make dry runs of the writes of all new clients. This cannot be undone, so it covers threads that linger too.

    :param allow_side_effects: do not refuse other connections and subprocesses
    """

    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        # The arguments of a program are not shown, because they may contain a password.
        if event in _PROGRAMS and not _is_in_client():
            dry_run.refuse(f"start a subprocess {WITHOUT_FLAG}")
        if event in _CONNECTIONS and not _is_in_client():
            address = ":".join(map(str, arguments[1][:2])) if isinstance(arguments[1], tuple) else arguments[1]
            dry_run.refuse(f"connect to {address} {WITHOUT_FLAG}")

    wrap_new_clients(dry_run.wrap)
    if not allow_side_effects:
        sys.addaudithook(audit)


def _is_in_client() -> bool:
    """Whether this thread is sending a request of one of our clients, or is running its credential plugin."""
    frame = inspect.currentframe()
    while frame is not None and not frame.f_globals.get("__name__", "").startswith("informers.transport."):
        frame = frame.f_back
    return frame is not None and frame.f_code.co_qualname not in _CALLERS_OF_HOOKS
