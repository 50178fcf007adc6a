"""The program that downloads a model from a hub, with real sockets and files."""

import asyncio
import hashlib
import json
import os
import shutil
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pysedna.sedna.downloader import Failure, Report, cache, program, transfer
from pysedna.sedna.downloader.hub_files import select
from pysedna.sedna.downloader.listing import File
from pysedna.sedna.downloader.outcome import DownloadError
from tests.sedna.downloader.site import forbid_links, limit_disk
from tests.sedna.fake_hub import WEIGHTS, FakeHub, running_hub
from tests.support.waiting import TIMEOUT, eventually

URL = "hf://org/model"
TOKEN = "hf_s3cret"
LARGE = bytes(range(256)) * 1000


@pytest.fixture
def hub(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeHub]:
    with running_hub() as running:
        monkeypatch.setenv("HF_ENDPOINT", running.url)
        monkeypatch.delenv("HF_TOKEN", raising=False)
        monkeypatch.setattr(transfer, "RETRY_SECONDS", 0)
        yield running


class Node:
    """The cache of a node, and the volumes of its pods."""

    def __init__(self, folder: Path) -> None:
        self.cache, self.pods = folder / "cache", folder / "pods"

    def arguments(self, pod: str, url: str = URL, worker: str = "edge") -> list[str]:
        report = str(self.pods / f"{pod}.report")
        directories = (self.cache, self.pods / pod, self.pods / f"{pod}.state")
        return [url, *map(str, directories), "--worker", worker, "--report", report]

    def start(self, pod: str, url: str = URL, worker: str = "edge") -> bytes | int:
        """Return the weights that a pod gets, or the exit code of its download."""
        return program.main(self.arguments(pod, url, worker)) or self.weights(pod)

    def weights(self, pod: str) -> bytes:
        return (self.pods / pod / WEIGHTS).read_bytes()

    def report(self, pod: str) -> Report | None:
        return Report.parse((self.pods / f"{pod}.report").read_text())

    def blobs(self) -> dict[bytes, Path]:
        """Return the cached weights by their content."""
        return {blob.read_bytes(): blob for blob in self.cache.glob("*/blobs/*") if len(blob.name) == 64}


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Node:
    node = Node(tmp_path)
    forbid_links(node.cache, monkeypatch)
    return node


def test_a_revision_is_downloaded_once_and_its_commit_is_reported(hub: FakeHub, node: Node) -> None:
    with ThreadPoolExecutor() as pool:
        assert list(pool.map(node.start, "abc")) == [b"one"] * 3
    assert node.start("later") == b"one"
    assert hub.sent == {"config.json": 2, WEIGHTS: 3}
    assert node.report("later") == Report(hub.revisions["main"])


@pytest.mark.slow
def test_the_client_of_the_hub_gets_the_same_files(hub: FakeHub, node: Node, tmp_path: Path) -> None:
    hub.push(LARGE, more={"onnx/a b.json": b"[]"})
    node.start("ours")
    script = (
        f"import huggingface_hub as hub; hub.snapshot_download('org/model', local_dir={str(node.pods / 'theirs')!r})"
    )
    environment = {name: value for name, value in os.environ.items() if not name.startswith("HF_")}
    environment |= {"HF_ENDPOINT": hub.url, "HF_HOME": str(tmp_path)}
    subprocess.run([sys.executable, "-c", script], env=environment, check=True)
    subprocess.run(["diff", "--recursive", "--exclude=.cache", "ours", "theirs"], cwd=node.pods, check=True)


def test_a_new_pod_follows_a_branch_and_only_its_revision_stays_in_the_cache(hub: FakeHub, node: Node) -> None:
    first = hub.revisions["main"]
    node.start("old")
    hub.push(b"two")
    hub.push(b"three", "refs/pr/1")
    assert [node.start("new", URL + end) for end in ("", f":{first}", ":refs/pr/1")] == [b"two", b"one", b"three"]
    assert node.blobs().keys() == {b"three"}
    assert node.weights("old") == b"one", "a running pod keeps its files"
    assert node.start("old") == b"one", "after a reboot too"
    assert hub.sent["config.json"] == 2, "a file that has not changed is not downloaded again"


def test_the_revision_of_another_worker_is_kept_until_that_worker_has_not_started_for_long(
    hub: FakeHub, node: Node
) -> None:
    node.start("a", worker="deleted")
    (lease,) = node.cache.glob("*/leases/*")
    hub.push(b"two")
    node.start("b")
    assert node.blobs().keys() == {b"one", b"two"}
    os.utime(lease, (0, lease.stat().st_mtime - cache.LEASE_SECONDS))
    node.start("c")
    assert node.blobs().keys() == {b"two"}


@pytest.mark.parametrize("status", [None, 200, 403, 407, 429, 503])
def test_an_earlier_download_is_used_while_the_hub_is_unreachable(hub: FakeHub, node: Node, status: int | None) -> None:
    commit = hub.revisions["main"]
    node.start("first")
    hub.status = status
    if status is None:
        hub.stop()
    assert node.start("second") == node.start("pinned", f"{URL}:{commit}") == b"one"
    assert node.report("second") == Report(commit, is_offline=True)
    assert node.start("other", f"{URL}:v2") == node.start("other", f"{URL}/config.json") == Failure.INCOMPLETE
    shutil.rmtree(node.cache)
    assert node.start("first") == b"one", "after a reboot, a pod still has its own copy"


def test_a_new_job_gets_the_download_of_another_job_while_the_hub_is_unreachable(hub: FakeHub, node: Node) -> None:
    assert program.main([*node.arguments("first", URL, "first"), "--edition=1"]) == 0
    hub.status = 503
    assert program.main([*node.arguments("second", URL, "second"), "--edition=2"]) == 0
    assert node.report("second") == Report(hub.revisions["main"], is_offline=True)


def test_a_restored_download_reports_its_commit_although_the_branch_has_moved(hub: FakeHub, node: Node) -> None:
    commit = hub.revisions["main"]
    program.main([*node.arguments("old"), "--revision=A"])
    hub.push(b"two")
    program.main([*node.arguments("new"), "--revision=B", "--keep=A"])
    program.main([*node.arguments("back"), "--revision=A"])
    assert (node.weights("new"), node.weights("back"), node.report("back")) == (b"two", b"one", Report(commit))


DAMAGE: dict[str, Callable[[Path], object]] = {
    "deleted": Path.unlink,
    "emptied": lambda file: file.write_bytes(b""),
    "changed": lambda file: file.write_bytes(b"eno"),
    "changed and cut short": lambda file: file.write_bytes(b"x"),
    "extended": lambda file: file.write_bytes(b"one more"),
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_a_damaged_file_is_never_ready(hub: FakeHub, node: Node, damage: str) -> None:
    node.start("first")
    for file in (node.blobs()[b"one"], node.pods / "first" / WEIGHTS):
        DAMAGE[damage](file)
    assert node.start("first") == b"one"
    DAMAGE[damage](node.blobs()[b"one"])
    hub.stop()
    assert node.start("second") == Failure.INCOMPLETE


def test_one_failed_request_or_an_odd_name_does_not_give_an_older_revision(
    hub: FakeHub, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def recover(seconds: float) -> None:
        hub.status = None

    node.start("old")
    hub.push(b"two", more={"docs/Icon\r": b""})
    hub.status = 503
    monkeypatch.setattr(asyncio, "sleep", recover)
    assert node.start("new") == b"two"


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("HF_ENDPOINT", "http://me:s3cret/x@hub"),
        ("http_proxy", "http://me:s3cret#x@proxy"),
        ("http_proxy", "ftp://me:s3cret@proxy"),
    ],
)
def test_a_malformed_setting_fails_without_showing_its_password(
    hub: FakeHub, node: Node, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str], name: str, value: str
) -> None:
    monkeypatch.setenv(name, value)
    assert node.start("pod") == Failure.INCOMPLETE
    assert "s3cret" not in "".join(capfd.readouterr())


def test_wrong_bytes_from_the_hub_fail_the_download_although_an_older_revision_exists(hub: FakeHub, node: Node) -> None:
    node.start("old")
    hub.push(b"two")
    hub.body = lambda name, content: iter([content.upper()])
    assert node.start("new") == Failure.INCOMPLETE
    assert b"one" in node.blobs()


@pytest.mark.parametrize(("ignores_range", "sent"), [(False, len(LARGE)), (True, len(LARGE) + 2 * 100_000)])
def test_a_download_continues_where_the_link_has_dropped(
    hub: FakeHub, node: Node, ignores_range: bool, sent: int
) -> None:
    limits = [100_000, 100_000]
    hub.push(LARGE)
    hub.ignores_range = ignores_range
    hub.body = lambda name, content: iter([content[: limits.pop()] if name == WEIGHTS and limits else content])
    assert node.start("pod") == LARGE
    assert hub.sent[WEIGHTS] == sent


@pytest.mark.slow
def test_the_next_container_continues_a_download_that_was_killed(hub: FakeHub, node: Node) -> None:
    def half(name: str, content: bytes) -> Iterator[bytes]:
        yield content[:100_000]
        killed.wait(TIMEOUT)

    node.start("old")
    hub.push(LARGE)
    killed, hub.body, whole = threading.Event(), half, hub.body
    with subprocess.Popen([sys.executable, "-m", "pysedna.sedna.downloader", *node.arguments("new")]) as process:
        eventually(lambda: LARGE[:100_000] in node.blobs())
        process.kill()
    killed.set()
    hub.status = 503
    assert node.start("restarted") == b"one", "a part of a revision is not used, and stays in the cache"
    hub.status, hub.body = None, whole
    assert node.start("new") == LARGE
    assert hub.sent[WEIGHTS] == len(b"one" + LARGE)


def test_a_download_that_only_trickles_fails(hub: FakeHub, node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    def trickle(name: str, content: bytes) -> Iterator[bytes]:
        while not done.wait(0.01):
            yield content[:1]

    monkeypatch.setattr(transfer, "STALL_SECONDS", 0.2)
    hub.push(LARGE, more={"config.json": LARGE})
    done, hub.body = threading.Event(), trickle
    assert node.start("pod") == Failure.INCOMPLETE
    done.set()


@pytest.mark.parametrize(
    ("free", "expected", "cached"),
    [
        (10_000 + 6000, b"n" * 3000, {b"o" * 2000, b"n" * 3000}),
        (10_000 + 4500, b"n" * 3000, {b"n" * 3000}),
        (10_000 + 3000, Failure.NO_SPACE, {b"o" * 2000}),
        (9900, b"n" * 3000, {b"o" * 2000, b"n" * 3000}),
    ],
    ids=["it fits", "it fits without other revisions", "it would cause evictions", "the kubelet has other thresholds"],
)
def test_a_download_does_not_fill_the_disk(
    hub: FakeHub, node: Node, monkeypatch: pytest.MonkeyPatch, free: int, expected: object, cached: set[bytes]
) -> None:
    hub.push(b"o" * 2000)
    node.start("other", worker="other")
    hub.push(b"n" * 3000)  # needs 6002 bytes, with the pod's copy and its config.json
    limit_disk(monkeypatch, lambda: free + 2 + 2000 - sum(map(len, node.blobs())), total=100_000)
    assert (node.start("pod"), node.blobs().keys()) == (expected, cached)


def test_a_disk_that_becomes_full_fails_the_download(hub: FakeHub, node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    node.start("old")
    hub.push(b"two")
    monkeypatch.setattr(shutil, "copyfile", lambda source, target: Path("/dev/full").write_bytes(b"x"))
    assert node.start("new") == Failure.NO_SPACE


def test_a_user_who_cannot_write_the_cache_downloads_into_the_pod_and_needs_no_copy(hub: FakeHub, node: Node) -> None:
    node.cache.touch()  # not even root can create a directory in a file
    assert node.start("pod") == b"one"
    assert (node.pods / "pod" / WEIGHTS).stat().st_nlink == 2


def test_certificates_that_only_the_worker_has_are_ignored(
    hub: FakeHub, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", "/missing.pem")
    assert node.start("pod") == b"one"


@pytest.mark.parametrize("path", ["../outside.json", "/outside.json", "a/../../outside.json", "a//b.json"])
def test_a_hub_cannot_write_outside_the_directory(hub: FakeHub, node: Node, path: str) -> None:
    hub.push(b"one", more={path: b"{ }"})
    assert node.start("pod") == Failure.INCOMPLETE
    assert not hub.sent


@pytest.mark.parametrize(
    ("url", "needed", "given", "expected"),
    [
        ("hf://org/other", None, "", Failure.NOT_FOUND),
        ("hf://org/other", TOKEN, TOKEN, Failure.NOT_FOUND),
        (f"{URL}:v9", None, "", Failure.NOT_FOUND),
        (f"{URL}/other.gguf", None, "", Failure.NO_FILES),
        (URL, TOKEN, "", Failure.NOT_FOUND),
        (URL, "another", TOKEN, Failure.REJECTED),
        (URL, TOKEN, f"{TOKEN}\nmore", Failure.REJECTED),
        (f"{URL}:v2", TOKEN, f"{TOKEN}\n", b"two"),
    ],
)
def test_the_answer_of_the_hub_counts_even_with_a_copy_and_only_the_hub_sees_the_token(
    hub: FakeHub,
    node: Node,
    monkeypatch: pytest.MonkeyPatch,
    capfd: pytest.CaptureFixture[str],
    url: str,
    needed: str | None,
    given: str,
    expected: object,
) -> None:
    node.start("earlier")
    hub.push(b"two", "v2")
    hub.token = needed
    monkeypatch.setenv("HF_TOKEN", given)
    assert node.start("pod", url) == expected
    assert TOKEN not in "".join([*capfd.readouterr(), *hub.leaked])


def test_a_cache_that_an_earlier_version_has_filled_is_used_and_stays_readable(hub: FakeHub, node: Node) -> None:
    name, folder = hashlib.sha256(b"one").hexdigest(), node.cache / str(os.geteuid())
    source = hashlib.sha256(repr((hub.url, "org/model", "")).encode()).hexdigest()[:16]
    files = [{"path": WEIGHTS, "size": 3, "digest": name}]
    listing = {"source": source, "revision": "main", "commit": hub.revisions["main"], "files": files}
    for path, content in {f"blobs/{name}": "one", "leases/old.complete": json.dumps(listing)}.items():
        (folder / path).parent.mkdir(parents=True)
        (folder / path).write_text(content)
    hub.stop()
    assert node.start("pod") == b"one"
    assert [json.loads(lease.read_text()) for lease in folder.glob("leases/*")] == [listing] * 2


SMOL = "config.json model.safetensors pytorch_model.bin onnx/model.onnx onnx/model.onnx_data onnx/model_q4f16.onnx"
SMOL += " onnx/model_fp16.onnx onnx/model_fp16.onnx_data onnx/model_qint8_avx512_vnni.onnx onnx/model_O3.onnx"
QUANTIZED = "README.md m-Q4_K_M.gguf m-IQ3_XS.gguf m-f16.gguf"
SPLIT = "Q8_0/m-Q8_0-00001-of-00002.gguf Q8_0/m-Q8_0-00002-of-00002.gguf"
DENSE = "config.json model.safetensors 2_Dense/config.json 2_Dense/pytorch_model.bin"
PARTS = "unet/model.safetensors unet/model.fp16.safetensors vae/model.fp16.safetensors model_head.safetensors"


@pytest.mark.parametrize(
    ("files", "patterns", "format", "expected"),
    [
        (SMOL, "", "safetensors", "config.json model.safetensors"),
        (SMOL, "", "ONNX", "config.json onnx/model.onnx onnx/model.onnx_data"),
        (SMOL, "", "", SMOL),
        (SMOL, "", "gguf", Failure.NO_FILES),
        (SMOL, "", "safetensor", Failure.NO_FILES),
        (SMOL, "*.json onnx/model_fp16.*", "onnx", "config.json onnx/model_fp16.onnx onnx/model_fp16.onnx_data"),
        (SMOL, "*.json onnx/model_fp61.*", "onnx", Failure.NO_FILES),
        (QUANTIZED, "", "gguf", Failure.AMBIGUOUS),
        (f"{SPLIT} Q2_K/m-Q2_K.gguf", "", "gguf", Failure.AMBIGUOUS),
        (f"{SPLIT} m-Q2_K.gguf", "", "gguf", Failure.AMBIGUOUS),
        (QUANTIZED, "m-Q4_K_M.gguf", "gguf", "m-Q4_K_M.gguf"),
        (f"{QUANTIZED} {SPLIT}", "Q8_0", "gguf", SPLIT),
        (SPLIT, "", "gguf", SPLIT),
        (PARTS, "", "safetensors", PARTS.replace("unet/model.fp16.safetensors ", "")),
        ("pytorch_model.bin tf_model.h5 vocab.txt", "", "pytorch", "pytorch_model.bin vocab.txt"),
        ("a.pt a.ckpt", "", "pt", "a.pt"),
        ("README.md", "", "safetensors", Failure.NO_FILES),
        ("model.safetensors training_args.bin", "", "pytorch", Failure.NO_FILES),
        (
            "model.onnx model_q4.onnx_data_1 model.onnx_data_1 voices/a.bin",
            "",
            "onnx",
            "model.onnx model.onnx_data_1 voices/a.bin",
        ),
        (
            "model.safetensors consolidated.safetensors checkpoint-9/model.safetensors",
            "",
            "safetensors",
            "model.safetensors",
        ),
        (f"{DENSE} pytorch_model.bin", "", "safetensors", DENSE),
        (
            "m.mlpackage/Data/weight.bin m.mlpackage/Manifest.json",
            "",
            "coreml",
            "m.mlpackage/Data/weight.bin m.mlpackage/Manifest.json",
        ),
        ("model.npz model.onnx", "", "npz", "model.npz"),
        ("weights.unknown", "", "anything", Failure.NO_FILES),
    ],
)
def test_only_the_files_that_the_model_names_are_chosen(
    files: str, patterns: str, format: str, expected: object
) -> None:
    try:
        chosen: object = " ".join(
            file.path for file in select([File(path, 1, "") for path in files.split()], patterns.split(), format)
        )
    except DownloadError as error:
        chosen = error.failure
    assert chosen == expected
