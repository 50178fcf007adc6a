"""Which downloads the cache keeps for a worker that may have to go back to an earlier pod template."""

import itertools
import os
from collections.abc import Iterator

import pytest

from pysedna.sedna.downloader import Failure, cache
from tests.sedna.downloader.site import Site, WebServer, limit_disk, serving

SIZE = 1000


class Worker:
    """Starts pods whose models have the same URL. Each model is one letter, repeated."""

    def __init__(self, site: Site, web: WebServer, monkeypatch: pytest.MonkeyPatch) -> None:
        self.site, self.web, self._monkeypatch, self._pods = site, web, monkeypatch, itertools.count()

    def start(self, served: str, options: str = "") -> str | int:
        """Return the model that a new pod gets while the server has the model `served`, or the exit code."""
        self.web.content = served.encode() * SIZE
        files = self.site.start(str(next(self._pods)), self.web.url, *(f"--{each}" for each in options.split()))
        return files if isinstance(files, int) else files["m.bin"][:1].decode()

    def cached(self) -> str:
        return "".join(sorted(blob.read_text()[:1] for blob in self.site.blobs()))

    def let_pass(self, seconds: float) -> None:
        for lease in self.site.cache.glob("*/leases/*"):
            os.utime(lease, (0, lease.stat().st_mtime - seconds))

    def limit_disk(self, models: int) -> None:
        """Leave room for a number of cached models, and for the copy of one pod."""
        limit_disk(self._monkeypatch, lambda: (models + 1 - len(self.cached())) * SIZE + 1)  # 1 for a receipt


@pytest.fixture
def worker(site: Site, monkeypatch: pytest.MonkeyPatch) -> Iterator[Worker]:
    with serving(WebServer()) as web:
        yield Worker(site, web, monkeypatch)


@pytest.mark.parametrize(
    "server",
    [{}, {"headers": {"ETag": None}}, {"headers": {"ETag": None}, "ignores_range": True, "framing": "chunks"}],
    ids=["a version", "no version", "neither a version nor a size"],
)
@pytest.mark.parametrize("first", ["revision=A", ""], ids=["with a revision", "from before revisions"])
def test_the_kept_download_survives_all_attempts_and_is_restored_without_a_request(
    worker: Worker, server: dict[str, object], first: str
) -> None:
    vars(worker.web).update(server)
    worker.start("a", first)
    assert [worker.start(model, f"revision={model} keep=A") for model in "bcd"] == ["b", "c", "d"]
    worker.web.status = 404
    options = f"--worker={worker.web.url}", "--revision=E", "--keep=A"
    assert worker.site.start("e", f"{worker.web.url}?other", *options) == Failure.NOT_FOUND
    assert worker.cached() == "ad"
    worker.web.status, worker.web.requests = None, []
    assert [worker.start("e", pod) for pod in ("revision=A keep=Z", "revision=A", first)] == ["a", "a", "a"]
    assert not worker.web.requests


@pytest.mark.parametrize("revision", ["C", "A"])
def test_the_kept_download_goes_once_a_later_revision_has_worked(worker: Worker, revision: str) -> None:
    worker.start("a", "revision=A")
    worker.start("b", "revision=B keep=A")
    worker.start("c", f"revision={revision} keep=B")
    assert worker.cached() == "bc"


def test_an_edit_back_to_the_formerly_kept_revision_needs_no_server(worker: Worker) -> None:
    worker.start("a", "revision=A")
    worker.start("b", "revision=B keep=A")
    worker.web.status = 403
    assert worker.start("c", "revision=A keep=B") == "a"


@pytest.mark.parametrize("old", ["revision=A keep=Z", "revision=A keep=A", ""])
def test_restarts_of_the_old_template_replace_neither_the_kept_nor_the_new_download(worker: Worker, old: str) -> None:
    worker.start("z", "revision=Z")
    worker.start("a", "revision=A keep=Z")
    worker.start("b", "revision=B keep=A")
    assert [worker.start(model, old) for model in "cde"] == ["a", "a", "a"]
    assert worker.cached() == "ab"


def test_a_pod_gets_the_current_files_unless_its_own_revision_and_edition_are_kept(worker: Worker) -> None:
    assert [worker.start(model, "revision=A edition=1") for model in "ab"] == ["a", "b"]
    assert [worker.start(model, "revision=B keep=A") for model in "cd"] == ["c", "d"]
    assert [worker.start("e", f"revision=A edition={edition}") for edition in "12"] == ["b", "e"]


def test_a_restart_of_the_old_template_spares_an_unfinished_download(worker: Worker) -> None:
    worker.start("a", "revision=A")
    worker.web.headers = {"Repr-Digest": f"sha-256=:{'A' * 43}=:"}
    assert worker.start("b", "revision=B keep=A") == Failure.INCOMPLETE
    (unfinished,) = worker.site.cache.glob("*/leases/*.pending")
    worker.web.headers = {}
    worker.start("c", "revision=A keep=Z")
    assert unfinished.exists()


def test_without_the_server_a_pod_gets_the_download_of_its_own_revision(worker: Worker) -> None:
    worker.start("a", "revision=A")
    worker.start("b", "revision=B keep=A")
    worker.web.status = 503
    assert [worker.start("c", pod) for pod in ("worker=job", "revision=A", "revision=B keep=A")] == ["b", "a", "b"]


@pytest.mark.parametrize("first", ["revision=A", "revision=A keep=A", ""])
def test_a_download_renews_the_kept_download_however_old_it_is(worker: Worker, first: str) -> None:
    for _ in range(2):
        worker.start("a", first)
    worker.let_pass(2 * cache.REVISION_LEASE_SECONDS)
    worker.start("b", "revision=B keep=A")
    worker.start("o", "worker=other")
    assert worker.cached() == "abo"


def test_a_download_with_a_revision_expires_only_after_a_year(worker: Worker) -> None:
    worker.start("a", "revision=A")
    worker.let_pass(11 * cache.LEASE_SECONDS)
    worker.start("o", "worker=other")
    assert worker.cached() == "ao"
    worker.let_pass(2 * cache.LEASE_SECONDS)
    worker.start("o", "worker=other")
    assert worker.cached() == "o"


def test_a_download_fails_if_it_does_not_fit_beside_the_kept_download(worker: Worker) -> None:
    worker.start("a", "revision=A")
    worker.limit_disk(1)
    assert (worker.start("b", "revision=B keep=A"), worker.cached()) == (Failure.NO_SPACE, "a")


def test_another_worker_on_a_full_disk_deletes_the_kept_download_last(worker: Worker) -> None:
    worker.start("a", "revision=A")
    worker.start("b", "revision=B keep=A")
    worker.start("j", "worker=job")
    worker.limit_disk(2)
    assert (worker.start("o", "worker=other"), worker.cached()) == ("o", "ao")


def test_a_revision_without_an_intact_download_of_this_worker_is_downloaded_as_usual(worker: Worker) -> None:
    worker.start("a", "revision=A")
    worker.start("d", "revision=D keep=A")
    assert worker.start("b", "revision=A worker=other") == "b"
    for blob in worker.site.blobs():
        blob.write_bytes(b"x" * SIZE)
    assert worker.start("c", "revision=A") == "c"
