"""Keeps the operator's own code from changing anything while it is previewed.

By default, the operator's code can neither open connections, nor start programs, nor import a client that connects from
compiled code (see `side_effects`). If the user allows side effects, the code can do all that, but it still cannot reach
a cluster except through pysedna's own clients. Other connections to an API server are rejected (see `ApiServers`), and
subprocesses are directed to a fake API server (see `RejectingServer`).
"""

import functools
import inspect
import os
import re
import subprocess
import sys
from collections.abc import Callable, Mapping
from importlib.machinery import PathFinder
from typing import Any

from informers.rest import wrap_new_clients
from pysedna.controller.diff.api_servers import ApiServers
from pysedna.controller.diff.dry_run import DryRun
from pysedna.controller.diff.rejecting_server import RejectingServer
from pysedna.controller.diff.side_effects import CONNECTIONS, LOOKUP, PROGRAMS, compiled_client, describe_address

WITHOUT_FLAG = "without --allow-side-effects"

# These transport methods call the user's `on_request` and `on_warning` hooks. The hooks count as operator code.
_CALLERS_OF_HOOKS = frozenset({"Transport._trace", "Transport._report_warnings"})
_CHOOSES_CLUSTER = re.compile(r"kubeconfig|--(kube-)?context|--kube-apiserver", re.IGNORECASE)


def restrict_process(dry_run: DryRun, *, allow_side_effects: bool, kubeconfig: str | None) -> None:
    """Make every client that is created after this call send its writes as dry runs.

    The restriction cannot be undone, so it also covers threads that keep running after the preview.

    The caller must send one request with a pysedna client before it imports the operator. This function installs an
    audit hook, which learns the cluster's address from that request. The hook can then block other clients from
    connecting to that address.

    :param allow_side_effects: allow subprocesses, and connections to anything but an API server
    :param kubeconfig: the file that the user has chosen, if any
    """
    rejecting_server = None
    if allow_side_effects:
        rejecting_server = RejectingServer(
            lambda: dry_run.recording.rejections.append("use the cluster from a subprocess")
        )
        _add_to_subprocesses(
            rejecting_server.environment, lambda process: dry_run.recording.subprocesses.append(process)
        )
    wrap_new_clients(dry_run.wrap)
    sys.addaudithook(_Guard(dry_run, ApiServers(kubeconfig), rejecting_server).audit)


class _Guard:
    """An audit hook that rejects forbidden connections and subprocesses.

    `rejecting_server` is the fake API server for subprocesses. It is None unless side effects are allowed.
    """

    def __init__(self, dry_run: DryRun, servers: ApiServers, rejecting_server: RejectingServer | None) -> None:
        self._dry_run, self._servers, self._rejecting_server = dry_run, servers, rejecting_server

    def audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        # We recognize an API server by its host name as well as by its IP address, because a host may have many
        # addresses. Only the audit event of a DNS lookup shows the host name, so check lookups as well as connections.
        if event == LOOKUP:
            self._check_address(*arguments[:2])
        elif event in CONNECTIONS:
            self._check_connection(arguments[1])
        elif self._rejecting_server is None and (client := compiled_client(event, arguments)):
            # Many libraries only try whether a client is installed, and the user may have a module of the same name.
            if (found := PathFinder.find_spec(client)) and not str(found.origin).endswith(f"{client}.py"):
                self._dry_run.reject(f"import {client}, which connects from compiled code, {WITHOUT_FLAG}")
        elif event in PROGRAMS and not _is_in_client():
            self._check_program(*(None if index is None else arguments[index] for index in PROGRAMS[event]))
            # A forked process inherits this audit hook, but cannot tell us what the hook has blocked there. So mark the
            # preview as incomplete.
            if event.startswith("os.fork"):
                self._dry_run.recording.rejections.append("work in a forked process, which a preview cannot follow")

    def _check_address(self, host: object, port: object) -> None:
        if _is_in_client():
            self._servers.add(host, port)
        elif self._servers.has(host, port):
            self._dry_run.reject("connect to the cluster with a client other than pysedna's")

    def _check_connection(self, address: object) -> None:
        if isinstance(address, tuple):
            self._check_address(*address[:2])
        if self._rejecting_server is None and not _is_in_client():
            self._dry_run.reject(f"connect to {describe_address(address)} {WITHOUT_FLAG}")

    def _check_program(self, command: Any, environment: Mapping[Any, Any] | None) -> None:
        # The error messages do not quote the program's arguments, because the arguments may contain a password.
        if self._rejecting_server is None:
            self._dry_run.reject(f"start a subprocess {WITHOUT_FLAG}")
        words = [*map(os.fsdecode, command if isinstance(command, list | tuple) else [command or ""])]
        if any(map(_CHOOSES_CLUSTER.search, words)) or self._servers.are_named_in(words):
            self._dry_run.reject("start a subprocess whose arguments choose a cluster")
        if environment is None:
            # The subprocess inherits our environment, whose variables must point it to the fake API server. The
            # operator's code may have overwritten these variables through os.environ, so restore them.
            _export(self._rejecting_server.environment)
        elif any(environment.get(name) != value for name, value in self._rejecting_server.environment.items()):
            self._dry_run.reject("start a program with its own environment, other than through the module subprocess")


def _add_to_subprocesses(variables: Mapping[str, str], on_start: Callable[[subprocess.Popen[Any]], None]) -> None:
    """Patch `subprocess.Popen` to add `variables` to the environment of each subprocess, and to call `on_start`.

    Credential plugins that our own clients start are exempt. `os.environ` is not changed.
    """
    original: Callable[..., None] = subprocess.Popen.__init__

    @functools.wraps(original)
    def init(*arguments: Any, env: Mapping[Any, Any] | None = None, **options: Any) -> None:
        if _is_in_client():
            original(*arguments, env=env, **options)
            return
        given = {os.fsdecode(name): value for name, value in (os.environ if env is None else env).items()}
        original(*arguments, env={**given, **variables}, **options)
        on_start(arguments[0])

    subprocess.Popen.__init__ = init  # type: ignore[method-assign]
    _export(variables)


def _export(variables: Mapping[str, str]) -> None:
    """Set variables for subprocesses to inherit, without changing `os.environ`, which our own clients read."""
    for name, value in variables.items():
        os.putenv(name, value)


def _is_in_client() -> bool:
    """Return whether this thread is sending a request for a pysedna client, or running a credential plugin for it."""
    frame = inspect.currentframe()
    while frame is not None and not frame.f_globals.get("__name__", "").startswith("informers.transport."):
        frame = frame.f_back
    return frame is not None and frame.f_code.co_qualname not in _CALLERS_OF_HOOKS
