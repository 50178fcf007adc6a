"""What bench_informers.py runs: a server of prebuilt bytes and the clients that read from it, each in its own process.

The server (peers/clientgo/server, or peers/python/server.py without Go) lists pods page by page and holds back the
events until its gate is opened; then it sends them as fast as they are read. A client opens the gate when its last
handler has seen the last pod, so that list and watch are measured separately. The clients are peers/clientgo/informer
and the programs in peers/python; all report the same JSON object.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Any, Self

import peer_programs
import pod_templates
from peer_programs import PEERS
from tables import Figures, NotAvailableError

ROOT = Path(__file__).parent.parent
TIMEOUT = 180.0

LIST, WATCH = "list objects/s", "watch events/s"
LIST_CPU, WATCH_CPU = "list CPU us", "watch CPU us"
LIST_PEAK, WATCH_PEAK = "MB after list", "MB after watch"
MEDIAN, P99 = "median ms", "p99 ms"


class Server:
    """The server process; a context manager.

    :param watch_list: support lists that are streamed by a watch
    :param bookmark: seconds between the bookmarks of a quiet watch
    :param go: use the Go server if it can be built; only that one has TLS, selectors and the following options
    :param template: the pod that all pods are made of
    :param rate: events per second; 0 sends them as fast as they are read
    :param one_piece: ignore the limit of a list
    """

    def __init__(
        self,
        pods: int,
        events: int,
        *,
        watch_list: bool = False,
        bookmark: float = 60.0,
        go: bool = True,
        template: pod_templates.Template | None = None,
        rate: int = 0,
        one_piece: bool = False,
    ) -> None:
        self.pods, self.events = pods, events
        options = [f"--pods={pods}", f"--events={events}", f"--bookmark={bookmark:g}s"]
        options += ["--watch-list"] * watch_list + ["--one-piece"] * one_piece + [f"--rate={rate}"] * bool(rate)
        command = [sys.executable, str(PEERS / "python" / "server.py")]
        if go:
            with suppress(NotAvailableError):
                command = [str(peer_programs.go_program("server"))]
        with tempfile.NamedTemporaryFile("w") as file:
            print(json.dumps(template or pod_templates.similar()), file=file, flush=True)
            self._process = subprocess.Popen(
                [*command, f"--template={file.name}", *options], stdin=subprocess.PIPE, stdout=subprocess.PIPE
            )
            assert self._process.stdout is not None
            line = self._process.stdout.readline()
        if not line:
            raise RuntimeError(f"the server did not start: {self._process.wait()}")
        self.url: str = json.loads(line)["url"]
        self.tls_url: str = json.loads(line).get("tls", "")

    def set_gate(self, *, opened: bool) -> None:
        """Let the events go, or hold them back."""
        path = f"/bench/gate?open={str(opened).lower()}"
        urllib.request.urlopen(urllib.request.Request(self.url + path, method="POST")).close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.close()
        self._process.wait()
        self._process.stdout.close()


@dataclass(frozen=True, slots=True)
class Peer:
    """A program that reads from a server."""

    command: Callable[[], list[str]]
    """Builds or installs the program if need be. Raises NotAvailableError."""

    def run(self, server: Server, *options: str) -> dict[str, Any]:
        """Run the program to its end and return what it reports. The server holds its events back until it asks.

        Raises NotAvailableError if the program is unavailable, RuntimeError if it failed.
        """
        command = [*self.command(), f"--server={server.url}", f"--pods={server.pods}", *options]
        server.set_gate(opened=False)
        environment = {**os.environ, "PYTHONPATH": str(ROOT)}  # the Python peers use the work queue of this checkout
        ran = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, env=environment)
        if ran.returncode:
            print(ran.stderr, file=sys.stderr)
            raise RuntimeError((ran.stderr.strip().splitlines() or [f"exit status {ran.returncode}"])[-1])
        answer: dict[str, Any] = json.loads(ran.stdout)
        return answer

    def throughput(self, server: Server, *options: str, events: int | None = None) -> Figures:
        """Measure a list and then a watch of `events`, by default all that the server has. Raises as `run` does."""
        found = self.run(server, f"--events={events or server.events}", *options)
        listed, watched = found["list"], found["watch"]
        return {
            LIST: listed["objects"] / listed["wall"],
            WATCH: watched["objects"] / watched["wall"],
            LIST_CPU: 1e6 * listed["cpu"] / listed["objects"],
            WATCH_CPU: 1e6 * watched["cpu"] / watched["objects"],
            LIST_PEAK: listed["peak"] / 2**20,
            WATCH_PEAK: watched["peak"] / 2**20,
        }

    def latency(self, server: Server, count: int) -> Figures:
        """Measure `count` events that the server sends one at a time. Raises as `run` does."""
        delays = self.run(server, f"--latency={count}", "--interval=5ms")["delays"]
        if len(delays) != count:
            raise RuntimeError(f"{len(delays)} of {count} events arrived")
        return delay_figures(delays)


def delay_figures(seconds: list[float]) -> Figures:
    """Return the median and the 99th percentile."""
    delays = sorted(seconds)
    return {MEDIAN: 1e3 * delays[len(delays) // 2], P99: 1e3 * delays[len(delays) * 99 // 100]}


def own_program(script: str, *options: str, python: str = "") -> Peer:
    """A program that needs only pysedna. It runs on this interpreter, or on the version `python`."""

    def command() -> list[str]:
        interpreter = peer_programs.python_for_pysedna(python) if python else sys.executable
        return [str(interpreter), str(PEERS / "python" / script), *options]

    return Peer(command)


def _python(script: str) -> Peer:
    return Peer(lambda: [str(peer_programs.python_with_peers()), str(PEERS / "python" / script)])


def _go(*options: str) -> Peer:
    return Peer(lambda: [str(peer_programs.go_program("informer")), *options])


OURS, GO_JSON, GO_PROTOBUF, GO_DYNAMIC = "pysedna", "client-go, JSON", "client-go, protobuf", "client-go, dynamic"
OFFICIAL, LIGHTKUBE, ASYNCIO = "kubernetes (official client)", "lightkube", "kubernetes_asyncio"
REFERENCES = ("http.client, bytes only", "http.client and msgspec")
"""Not clients, but what any client over http.client has to add to."""

PEERS_BY_NAME = {
    OURS: own_program("ours.py"),
    GO_JSON: _go("--mode=json"),
    GO_PROTOBUF: _go("--mode=protobuf"),
    GO_DYNAMIC: _go("--mode=dynamic"),
    OFFICIAL: _python("official.py"),
    LIGHTKUBE: _python("with_lightkube.py"),
    ASYNCIO: _python("with_kubernetes_asyncio.py"),
    "kopf": _python("with_kopf.py"),
    REFERENCES[0]: own_program("plain.py"),
    REFERENCES[1]: own_program("plain.py", "--parse=1"),
}
