"""`pysedna run --selector`: shards as processes, on a real API server."""

import re
import secrets
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from informers import ObjectKey
from pysedna.cli import cli
from pysedna.cli.run import lease_name
from pysedna.controller import create_or_update
from pysedna.controller.reconcile.shard import shard_name
from pysedna.testing import Cluster
from tests.support.http import http_get
from tests.support.waiting import eventually

BOOK, MAP, LEASE = ("shards.example.com/v1", "Book"), ("v1", "ConfigMap"), ("coordination.k8s.io/v1", "Lease")
SELECTORS = {"a": "shard=a", "b": "shard=b", None: "shard notin (a,b)"}
CONTROLLER = """
import msgspec
from pysedna.controller import CustomResource, Status, crd

class BookSpec(msgspec.Struct):
    pages: int

class Book(CustomResource):
    api_version = "shards.example.com/v1"
    spec: BookSpec
    status: Status

CRD = crd(Book)

def reconcile(book, context):
    names = (f"{book.metadata.name}-{page}" for page in range(book.spec.pages))
    context.apply_children({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}} for name in names)

def finalize(book, context):
    print("finalized", book.metadata.name, flush=True)

def setup(manager):
    manager.reconciler(Book, reconcile, owns=[("v1", "ConfigMap")], finalize=finalize)
"""


class Shards:
    """The processes of the shards, by the label that they select, and the books that they should have."""

    def __init__(self, cluster: Cluster, namespace: str, folder: Path, stack: ExitStack) -> None:
        self.cluster, self.namespace, self.folder, self.stack = cluster, namespace, folder, stack
        self.processes: dict[str | None, subprocess.Popen[bytes]] = {}
        self.books: dict[str, tuple[str | None, int]] = {}
        (folder / "books.py").write_text(CONTROLLER)

    def start(self, shard: str | None, *options: str) -> None:
        self._release_lease(shard)
        command = [sys.executable, "-m", "pysedna", "run", "books.py", f"--selector={SELECTORS[shard]}", *options]
        command += [f"--kubeconfig={self.cluster.kubeconfig}", f"--namespace={self.namespace}"]
        command += [f"--lease-namespace={self.namespace}", f"--identity={shard}"]
        command += ["--lease-duration=120", "--renew-deadline=100"]
        with (self.folder / f"{shard}.log").open("w") as log:
            process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=subprocess.STDOUT)
        self.processes[shard] = self.stack.enter_context(process)
        self.stack.callback(process.kill)

    def _release_lease(self, shard: str | None) -> None:
        """Save the time that a process waits for a Lease that is missing, or held by a killed process."""
        name = shard_name(lease_name("books", [self.namespace]), SELECTORS[shard])
        lease = {"metadata": {"name": name, "namespace": self.namespace}}
        free = {"holderIdentity": "", "leaseDurationSeconds": 1}
        create_or_update(self.cluster.client.resource(LEASE), lease, lambda draft: draft.update(spec=free))

    def log(self, shard: str | None) -> str:
        return (self.folder / f"{shard}.log").read_text()

    def address(self, shard: str | None) -> str:
        assert self.processes[shard].poll() is None, self.log(shard)
        return "".join(re.findall(r"(http://\S+)/readyz", self.log(shard)))

    def cached(self, shard: str | None) -> list[int]:
        """Return the sizes of a shard's caches, that of the books first."""
        _, metrics = http_get(f"{eventually(lambda: self.address(shard))}/metrics")
        return sorted(int(float(size)) for size in re.findall(r"^informer_objects\{.*\} (\S+)$", metrics, re.MULTILINE))

    def put(self, name: str, shard: str | None, pages: int) -> None:
        books = self.cluster.client.resource(BOOK)
        metadata: dict[str, Any] = {"name": name, "namespace": self.namespace}
        if name in self.books:
            patch = {"metadata": {"labels": {"shard": shard}}, "spec": {"pages": pages}}
            books.patch(ObjectKey(self.namespace, name), patch)
        else:
            metadata["labels"] = {"shard": shard} if shard else {}
            books.create({"metadata": metadata, "spec": {"pages": pages}})
        self.books[name] = shard, pages

    def settled(self) -> dict[str, str]:
        """Wait until each book has exactly its pages. Return their uids."""
        wanted = {f"{name}-{page}" for name, (_, pages) in self.books.items() for page in range(pages)}

        def uids() -> dict[str, str] | None:
            maps = self.cluster.client.resource(MAP).list(namespace=self.namespace).items
            pages = [page for page in maps if page.name != "kube-root-ca.crt"]
            done = {page.name for page in pages} == wanted
            return {page.name: page.uid for page in pages} if done else None

        return eventually(uids, "each book has its pages", interval=0.1)


@pytest.fixture
def shards(control_plane: Cluster, tmp_path: Path) -> Iterator[Shards]:
    namespaces, name = control_plane.client.resource("v1", "Namespace"), f"test-{secrets.token_hex(5)}"
    namespaces.create({"metadata": {"name": name}})
    with ExitStack() as stack:
        yield Shards(control_plane, name, tmp_path, stack)
    books = control_plane.client.resource(BOOK)
    for book in books.list(namespace=name).items:
        books.patch(book.key, {"metadata": {"finalizers": None}})
    namespaces.delete(name)


@pytest.mark.kube
def test_three_shards_hold_a_third_of_the_objects_each_and_keep_all_children_through_moves_and_a_kill(
    shards: Shards,
) -> None:
    def each_caches(books: int, pages: int) -> None:
        eventually(lambda: [*map(shards.cached, SELECTORS)] == [[books, pages]] * 3, interval=0.1)

    shards.start("a", "--install-crds")
    eventually(lambda: shards.address("a"))
    shards.start("b")
    shards.start(None)
    labels = [*SELECTORS] * 11
    for number in range(30):
        shards.put(f"book{number}", labels[number], pages=3)
    before = shards.settled()
    each_caches(books=10, pages=90)
    leases = shards.cluster.client.resource(LEASE).list(namespace=shards.namespace).items
    assert sorted(lease["spec"]["holderIdentity"] for lease in leases) == ["None", "a", "b"]

    # Each book moves to the next shard and loses a page. One shard is killed in the middle of that.
    for number in range(30):
        shards.put(f"book{number}", labels[number + 1], pages=2)
        if number == 15:
            shards.processes["b"].kill()
            shards.processes["b"].wait()
    eventually(lambda: shards.cached(None)[0] == 10, "the books of the dead shard are taken over", interval=0.1)
    assert "finalized" not in shards.log("b")
    shards.start("b")
    after = shards.settled()
    assert after.items() < before.items()
    each_caches(books=10, pages=60)
    assert not [shard for shard in SELECTORS if "finalized" in shards.log(shard)]


def test_each_set_of_namespaces_has_its_own_lease() -> None:
    assert lease_name("books", []) == "books"
    assert lease_name("books", ["a", "b"]) == lease_name("books", ["b", "a", "b"])
    assert len({lease_name("books", namespaces) for namespaces in ([], ["a"], ["b"], ["a", "b"], ["ab"])}) == 5


@pytest.mark.parametrize(("selector", "message"), [("", "got an empty one"), ("shard in a", "expected '('")])
def test_an_empty_or_invalid_selector_is_wrong_usage(selector: str, message: str) -> None:
    result = CliRunner().invoke(cli, ["run", __file__, f"--selector={selector}"])
    assert result.exit_code == 2
    assert message in result.output
