"""A server for local controllers, with its ledger in a cluster in memory."""

import threading
from collections.abc import Callable
from typing import Any

from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.edge.identity import Identity
from pysedna.sedna.edge.ledger import Ledger
from pysedna.sedna.edge.server import EdgeServer
from pysedna.sedna.testing.local_controller import LocalController
from pysedna.testing import FakeClient


class Edge:
    """A running server. While `full` is set, it accepts no reports."""

    def __init__(self, client: FakeClient, identity: Identity) -> None:
        self.claims, self.ledger = Claims(), Ledger(client, "default")
        self._reports: list[Report] = []
        self._arrived = threading.Condition()
        self.full = threading.Event()
        self._rejections = 0
        self.claims.restore(self.ledger.load(), [])
        self._stop = threading.Event()
        self._server = EdgeServer(
            "127.0.0.1", 0, self.claims, identity=identity, accept=self._accept, save=self.ledger.save
        )
        self._thread = threading.Thread(target=self._server.run, args=(self._stop,), name="edge-server")
        self._thread.start()
        self.url = f"http://127.0.0.1:{self._server.port(30)}"

    def node(self, name: str, **options: Any) -> LocalController:
        return LocalController(self.url, name, **options)

    def stop(self) -> None:
        self._stop.set()
        self._thread.join(30)
        assert not self._thread.is_alive()

    def reports(self, number: int) -> list[Report]:
        """All reports so far, as soon as there are so many."""
        with self._arrived:
            assert self._arrived.wait_for(lambda: len(self._reports) >= number, 30), self._reports
            return list(self._reports)

    def wait_for_rejections(self, number: int) -> None:
        """Block until so many more times a report was not accepted. The server waits for `FULL` seconds after each."""
        with self._arrived:
            enough = self._rejections + number
            assert self._arrived.wait_for(lambda: self._rejections >= enough, 60)

    def _accept(self, report: Report) -> bool:
        if self.full.is_set():
            with self._arrived:
                self._rejections += 1
                self._arrived.notify_all()
            return False
        with self._arrived:
            self._reports.append(report)
            self._arrived.notify_all()
        return True


type StartEdge = Callable[..., Edge]
