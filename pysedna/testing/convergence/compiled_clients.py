"""Detects when a package such as psycopg is about to connect to a server.

These packages open their connections in compiled code, so Python raises no audit event. We therefore watch their
functions that are named `connect`.
"""

import atexit
import inspect
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from types import CodeType
from typing import Any
from unittest import mock

from pysedna.controller.diff.side_effects import COMPILED_CLIENTS

type OnConnect = Callable[[str], None]
"""Gets the name of the package, and raises to prevent the connection."""

_TOOL = 4  # an ID of `sys.monitoring` that is not set aside for debuggers, coverage tools and profilers


def monitor_connect(on_connect: OnConnect) -> None:
    """Call `on_connect` whenever a Python function named `connect` starts in one of these packages.

    This also works for methods, and after ``from psycopg import connect``. The monitoring lasts until the process ends,
    but it is turned off for each other function after that function's first call.
    """

    def on_start(code: CodeType, offset: int) -> object:
        frame = inspect.currentframe() if code.co_name.lower() == "connect" else None
        package = _package(frame.f_back.f_globals.get("__name__")) if frame and frame.f_back else ""
        if package not in COMPILED_CLIENTS:
            return sys.monitoring.DISABLE
        on_connect(package)
        return None

    sys.monitoring.use_tool_id(_TOOL, "pysedna")
    atexit.register(sys.monitoring.free_tool_id, _TOOL)  # `on_start` would fail once the modules are torn down
    sys.monitoring.register_callback(_TOOL, sys.monitoring.events.PY_START, on_start)
    sys.monitoring.set_events(_TOOL, sys.monitoring.events.PY_START)


@contextmanager
def patched_connect(on_connect: OnConnect) -> Iterator[None]:
    """Wrap each package's `connect` during the block. `monitor_connect` misses a compiled one, as in pyodbc."""

    def report(package: str, connect: Callable[..., object], /, *args: Any, **options: Any) -> object:
        on_connect(package)
        return connect(*args, **options)

    with ExitStack() as stack:
        for package in COMPILED_CLIENTS.intersection(sys.modules.copy()):
            connect: Any = getattr(sys.modules[package], "connect", None)
            if _package(getattr(connect, "__module__", "")) == package:  # otherwise it is the test's fake
                stack.enter_context(mock.patch(f"{package}.connect", partial(report, package, connect)))
        yield


def _package(module: object) -> str:
    return str(module).partition(".")[0]
