"""Edge nodes: one interface for the simulated local controller and Sedna's."""

import json
import sqlite3
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from pysedna.sedna.edge import Key
from pysedna.sedna.testing.local_controller import LocalController
from tests.sedna.scenarios.edge_site.network import Link
from tests.sedna.scenarios.edge_site.program import Program, confine, sedna_program
from tests.support.network import is_listening
from tests.support.ports import reserve_port


class Node(ABC):
    """A node with its own root directory. Its local controller reaches the manager through `link`."""

    patience: float
    """The seconds for which a scenario waits for one step."""

    def __init__(self, name: str, root: Path, link: Link, until: Callable[..., Any]) -> None:
        self.name, self._root, self._link, self._until = name, root, link, until
        root.mkdir()

    def path(self, url: str) -> Path:
        """Where a file of the node is. Only Sedna's local controller writes files."""
        return self._root / "rootfs" / url.lstrip("/")

    def write(self, url: str, text: str) -> None:
        """Replace a file of the node in one step."""
        self.path(url).parent.mkdir(parents=True, exist_ok=True)
        self.path("partial").write_text(text)
        self.path("partial").replace(self.path(url))

    def set_samples(self, url: str, number: int) -> None:
        """Fill the file of a Dataset, in the format of its suffix."""
        header = "image\n" if url.endswith(".csv") else ""
        self.write(url, header + "".join(f"{index}.jpg\n" for index in range(number)))

    def wait_for_objects(self, *keys: Key) -> None:
        self._until(lambda: self.objects() == set(keys), f"{self.name} has exactly {keys}")

    @contextmanager
    def outage(self) -> Iterator[None]:
        """Cut the node off. Its local controller keeps running."""
        rejections = self._link.rejections
        self._link.up = False
        self._until(lambda: self._link.rejections > rejections, f"{self.name} notices that it is cut off")
        yield
        self._link.up = True

    def report(self, job: Key, phase: str, status: str, *models: Mapping[str, Any], **owner_info: Any) -> None:
        """Report as a worker does, once the local controller knows the job."""
        self._until(lambda: self.knows(job), f"{self.name} knows {job}")
        owner = {"namespace": job.namespace, "ownerKind": job.kind, "ownerName": job.name}
        result = {"kind": phase, "status": status, "results": list(models), "ownerInfo": owner_info or None}
        self._post(job, {"name": "worker", **owner, **result})

    @abstractmethod
    def start(self) -> None:
        """Start the local controller."""

    @abstractmethod
    def stop(self) -> None:
        """End the local controller. Fails if it has crashed."""

    @abstractmethod
    def restart(self) -> None:
        """Kill the local controller and start it again. It keeps its disk and loses its memory."""

    @abstractmethod
    def check(self) -> None:
        """Fail if the local controller has crashed."""

    @abstractmethod
    def objects(self) -> set[Key]:
        """What is in the database of the local controller."""

    @abstractmethod
    def knows(self, key: Key) -> bool:
        """Whether the local controller has an object, and has been sent it since its last start."""

    @abstractmethod
    def _post(self, job: Key, message: Mapping[str, Any]) -> None:
        """Hand the message of a worker to the local controller."""


class SimulatedNode(Node):
    patience = 60.0

    def start(self) -> None:
        self._stack = ExitStack()
        self._controller = LocalController(f"ws://127.0.0.1:{self._link.port}", self.name, period=0.1)
        self._stack.enter_context(self._controller)

    def stop(self) -> None:
        self._stack.close()

    def restart(self) -> None:
        with self._controller.offline(restart=True):
            self._until(lambda: not self._controller.state.objects, f"{self.name} has lost its memory")

    def check(self) -> None:
        self._controller.wait(lambda: True)

    def set_samples(self, url: str, number: int) -> None:
        self._controller.state.samples[url] = number

    def objects(self) -> set[Key]:
        return set(self._controller.state.database)

    def knows(self, key: Key) -> bool:
        return key in self._controller.state.objects

    def _post(self, job: Key, message: Mapping[str, Any]) -> None:
        output = {"models": message["results"], "ownerInfo": message["ownerInfo"]}
        self._controller.report(job, {"phase": message["kind"], "status": message["status"], "output": output})


class RealNode(Node):
    """As in Sedna's container, the program has its own file system, and sees that of the node at /rootfs.

    ROOTFS_MOUNT_DIR alone would not confine it: it writes deployed models without that prefix.
    """

    patience = 180.0  # it counts samples once a minute

    def start(self) -> None:
        with reserve_port() as self._port:  # the network namespace is this test's alone
            self._earlier_rows = self._rows()
        environment = {
            "GM_ADDRESS": f"127.0.0.1:{self._link.port}",
            "NODENAME": self.name,
            "TMPDIR": "/",
            "BIND_PORT": str(self._port),
        }
        log = self._root.with_name(f"{self.name}.log")
        self._program = Program([*confine(sedna_program("SEDNA_LC"), self._root), "-v=4"], log, environment)

    def stop(self) -> None:
        self._program.kill()
        (self._root / "program").unlink()  # it is large, and pytest keeps the folder

    def restart(self) -> None:
        self.stop()
        self.start()

    def check(self) -> None:
        self._program.check()

    def objects(self) -> set[Key]:
        return set(self._rows())

    def knows(self, key: Key) -> bool:
        return self._rows().get(key) not in (None, self._earlier_rows.get(key))

    def address(self) -> str:
        """The host and port for the reports of workers, as soon as the local controller listens."""
        self._until(lambda: is_listening(self._port), f"{self.name} listens for workers")
        return f"127.0.0.1:{self._port}"

    def _rows(self) -> dict[Key, str]:
        """When each object was last written to the database."""
        path = self.path("/var/lib/sedna/database.db")
        if not path.exists():
            return {}
        with closing(sqlite3.connect(path, timeout=self.patience)) as database:
            if not database.execute("SELECT 1 FROM sqlite_master WHERE name = 'resources'").fetchall():
                return {}
            rows = [(*name.split("/"), at) for name, at in database.execute("SELECT name, updated_at FROM resources")]
        return {Key(kind, namespace, name): at for namespace, kind, name, at in rows}

    def _post(self, job: Key, message: Mapping[str, Any]) -> None:
        with closing(HTTPConnection(self.address(), timeout=self.patience)) as connection:
            path = f"/sedna/workers/{message['name']}/info"
            connection.request("POST", path, json.dumps(message), {"Content-Type": "application/json"})
            with connection.getresponse() as response:
                assert response.status == 200, response.read()
