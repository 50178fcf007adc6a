"""Downloads from `http` URLs, with real sockets and files."""

import base64
import gzip
import hashlib
import io
import itertools
import os
import shutil
import ssl
import time
import zipfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import trustme

from pysedna.sedna.downloader import Failure, blob, transfer
from pysedna.sedna.downloader.checksums import stated_checksums
from tests.sedna.downloader.site import LARGE, OTHER, Site, WebServer, limit_disk, serving, tar

MODEL, NEWER = {"m.bin": LARGE}, {"m.bin": OTHER}
CUT = len(LARGE) * 3 // 10
NOW, EARLIER = "Tue, 01 Dec 2026 10:00:01 GMT", "Tue, 01 Dec 2026 10:00:00 GMT"


@pytest.fixture
def web() -> Iterator[WebServer]:
    with serving(WebServer()) as server:
        yield server


def test_an_unchanged_file_is_transferred_once_and_a_changed_file_is_noticed(web: WebServer, site: Site) -> None:
    with ThreadPoolExecutor() as pool:
        assert list(pool.map(lambda pod: site.start(pod, web.url, f"--worker={pod}"), "abc")) == [MODEL] * 3
    assert (site.start("later", web.url), web.sent) == (MODEL, len(LARGE))
    web.content = OTHER
    assert site.start("new", web.url) == NEWER
    assert site.start("later", web.url) == MODEL, "a pod keeps its files after a reboot"


def test_the_cache_keeps_only_the_last_download_of_a_worker(web: WebServer, site: Site) -> None:
    site.start("old", web.url)
    web.content = OTHER
    site.start("new", web.url)
    assert [file.read_bytes() for file in site.blobs()] == [OTHER]
    assert len(list(site.cache.glob("*/receipts/*"))) == 1


@pytest.mark.parametrize(
    ("server", "sent"),
    [
        ({}, len(LARGE)),
        ({"headers": {"ETag": 'W/"weak"', "Last-Modified": EARLIER, "Date": NOW}}, len(LARGE)),
        ({"framing": "close"}, len(LARGE)),
        ({"ignores_range": True}, CUT + len(LARGE)),
        ({"ignores_range": True, "framing": "chunks"}, CUT + len(LARGE)),
    ],
)
def test_a_download_that_is_cut_continues(web: WebServer, site: Site, server: dict[str, object], sent: int) -> None:
    vars(web).update(server, cuts=[CUT])
    assert site.start("pod", web.url) == site.start("next", web.url) == MODEL
    assert web.sent == sent


@pytest.mark.parametrize("framing", ["length", "chunks", "close"])
def test_a_download_that_is_always_cut_fails(web: WebServer, site: Site, framing: str) -> None:
    web.ignores_range, web.framing, web.cuts, web.headers = True, framing, [CUT] * 10, {"ETag": None}
    assert site.start("pod", web.url) == Failure.INCOMPLETE
    assert not (site.pods / "pod/m.bin").exists()


@pytest.mark.parametrize(
    "headers",
    [{}, {"ETag": None}, {"ETag": 'W/"same"'}, {"ETag": None, "Last-Modified": NOW, "Date": NOW}],
    ids=["a new ETag", "no version", "a weak ETag", "modified within this second"],
)
def test_two_versions_are_never_mixed(web: WebServer, site: Site, headers: dict[str, str | None]) -> None:
    web.headers, web.cuts, web.next = headers, [CUT], OTHER
    assert site.start("pod", web.url) == NEWER
    web.content = LARGE
    assert site.start("next", web.url) == MODEL


@pytest.mark.parametrize(("is_killed", "lost"), [(False, 0), (True, 1000)])
def test_the_next_container_continues_with_the_bytes_that_the_receipt_covers(
    web: WebServer, site: Site, monkeypatch: pytest.MonkeyPatch, is_killed: bool, lost: int
) -> None:
    def append(self: blob.Blob, data: bytes) -> None:
        store(self, data)
        if self.size == CUT:
            receipts.update({file: file.read_bytes() for file in site.cache.glob("*/receipts/*")})
        if self.size == CUT + 1000:
            web.status = 403

    receipts, store = dict[Path, bytes](), blob.Blob.append
    monkeypatch.setattr(blob, "RECEIPT_BYTES", CUT)
    monkeypatch.setattr(blob.Blob, "append", append)
    web.cuts = [CUT, 1000]
    assert site.start("pod", f"{web.url}?X-Amz-Signature=expires") == Failure.REJECTED
    for file, content in receipts.items() if is_killed else ():
        file.write_bytes(content)
    monkeypatch.setattr(blob.Blob, "append", store)
    web.status = None
    assert site.start("pod", f"{web.url}?X-Amz-Signature=new") == MODEL
    assert web.sent == len(LARGE) + lost


@pytest.mark.parametrize(
    ("status", "failure"),
    [
        *((status, Failure.INCOMPLETE) for status in (None, 200, 400, 407, 503)),
        (403, Failure.REJECTED),
        (404, Failure.NOT_FOUND),
    ],
)
def test_without_the_server_a_pod_gets_the_earlier_download_of_exactly_its_url(
    web: WebServer, site: Site, capfd: pytest.CaptureFixture[str], status: int | None, failure: Failure
) -> None:
    private = web.url.replace("//", "//me:s3cret@")
    url = f"{private}?sig=s3cret"
    site.start("first", url)
    web.status = status
    if status is None:
        web.shutdown()
        web.server_close()
    assert site.start("second", url) == MODEL
    guesses = (private, f"{private}?sig=guess", url.replace("me:s3cret", "me:guess"))
    assert [site.start("guess", guess) for guess in guesses] == [failure] * 3
    shutil.rmtree(site.cache)
    assert site.start("first", url) == MODEL, "after a reboot, a pod still has its own copy"
    assert "s3cret" not in "".join(capfd.readouterr())


@pytest.mark.parametrize("earlier", [[], ["--edition=old"]])
def test_without_the_server_a_new_job_gets_no_download_of_another_job(
    web: WebServer, site: Site, earlier: list[str]
) -> None:
    site.start("first", web.url, "--worker=first", *earlier)
    web.status = 404
    assert site.start("second", web.url, "--worker=second", "--edition=new") == Failure.NOT_FOUND


def test_without_the_server_a_pod_gets_no_download_of_an_earlier_edition(web: WebServer, site: Site) -> None:
    site.start("first", web.url, "--edition=1")
    web.status = 503
    assert [site.start(f"pod-{each}", web.url, f"--edition={each}") for each in "12"] == [MODEL, Failure.INCOMPLETE]
    web.status = None
    assert (site.start("pod-2", web.url, "--edition=2"), web.sent) == (MODEL, len(LARGE))


def test_the_cache_holds_no_secret_of_a_url(web: WebServer, site: Site) -> None:
    assert site.start("pod", web.url.replace("//", "//me:s3cret@").replace("/dir", "/moved") + "?t=s3cret") == MODEL
    assert web.requests[-1] == ("/m.bin?t=s3cret", f"Basic {base64.b64encode(b'me:s3cret').decode()}")
    assert not any(b"s3cret" in file.read_bytes() for file in site.cache.rglob("*") if file.is_file())


def test_a_file_arrives_from_replicas_that_state_different_versions(web: WebServer, site: Site) -> None:
    web.versions = itertools.cycle(['"a"', '"b"'])
    assert site.start("pod", web.url) == MODEL


def test_an_invalid_port_counts_as_an_unreachable_server(site: Site) -> None:
    assert site.start("pod", "http://127.0.0.1:99999/m.bin") == Failure.INCOMPLETE


@pytest.mark.parametrize("name", ["id", "policy"])
def test_a_query_that_is_not_a_signature_names_another_file(web: WebServer, site: Site, name: str) -> None:
    web.headers = {"ETag": '"same time and size"'}
    site.start("first", f"{web.url}?{name}=1")
    web.content = OTHER
    assert site.start("second", f"{web.url}?{name}=2") == NEWER


@pytest.mark.parametrize(
    "damage", [Path.unlink, lambda file: file.write_bytes(OTHER), lambda file: os.truncate(file, 9)]
)
def test_a_damaged_file_is_never_ready(web: WebServer, site: Site, damage: Callable[[Path], object]) -> None:
    site.start("first", web.url)
    for file in (*site.blobs(), site.pods / "first/m.bin"):
        damage(file)
    assert site.start("first", web.url) == MODEL
    damage(*site.blobs())
    web.status = 503
    assert site.start("second", web.url) == Failure.INCOMPLETE


@pytest.mark.parametrize(("content", "expected"), [(LARGE, MODEL), (OTHER, Failure.INCOMPLETE)], ids=["right", "wrong"])
def test_a_stated_checksum_is_verified(web: WebServer, site: Site, content: bytes, expected: object) -> None:
    web.headers = {"Repr-Digest": f"sha-256=:{base64.b64encode(hashlib.sha256(LARGE).digest()).decode()}:"}
    web.content, web.cuts = content, [CUT]
    assert site.start("pod", web.url) == expected


MD5 = "0123456789abcdef" * 2
IN_S3 = {"x-amz-request-id": "1", "etag": f'"{MD5}"'}
IN_PARTS = {"etag": f'"{MD5}-2"', "x-amz-checksum-crc32": "AAAAAQ=="}


@pytest.mark.parametrize(
    ("status", "headers", "expected"),
    [
        (206, IN_S3, {"md5": MD5}),
        (200, {"etag": f'"{MD5}"'}, {}),
        (200, {**IN_S3, "etag": f'"{MD5}-2"'}, {}),
        (200, {**IN_S3, "x-amz-server-side-encryption": "aws:kms"}, {}),
        (200, {"x-amz-checksum-crc32": "AAAAAQ=="}, {"crc32": "00000001"}),
        (206, {"x-amz-checksum-crc32": "AAAAAQ=="}, {}),
        (200, {"x-amz-checksum-crc32": "AAAAAQ==-2"}, {}),
        (200, {"x-amz-checksum-crc32": "AAAAAQ==", "x-amz-checksum-type": "COMPOSITE"}, {}),
        (200, {**IN_PARTS, "x-amz-checksum-type": "FULL_OBJECT"}, {"crc32": "00000001"}),
        (200, IN_PARTS, {}),
    ],
)
def test_only_a_checksum_of_the_whole_file_counts(status: int, headers: dict[str, str], expected: object) -> None:
    assert stated_checksums(status, headers) == expected


@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        ({}, {"md5": MD5}),
        ({"x-goog-encryption-kms-key-name": "key"}, {}),
        ({"x-amz-checksum-crc32": "AAAAAQ=="}, {"crc32": "00000001"}),
    ],
)
def test_the_etag_of_any_s3_store_counts_if_there_is_no_checksum(headers: dict[str, str], expected: object) -> None:
    assert stated_checksums(200, {"etag": f'"{MD5}"', **headers}, is_s3=True) == expected


@pytest.mark.parametrize("content", [b"", b"weights"])
def test_an_empty_file_or_a_wrong_content_type_is_no_obstacle(web: WebServer, site: Site, content: bytes) -> None:
    web.content, web.headers = content, {"Content-Type": "text/html"}
    assert site.start("pod", web.url) == {"m.bin": content}


@pytest.mark.parametrize(
    ("content", "headers"),
    [
        (b"", {"Content-Type": "text/html", "Refresh": "0; url=/login"}),
        (gzip.compress(b"<html>"), {"Content-Type": "text/html", "Content-Encoding": "gzip"}),
        (b"\n<!DOCTYPE html>", {}),
        (b"Please log in", {"Content-Type": "text/plain"}),
    ],
    ids=["empty", "compressed", "undeclared", "plain text"],
)
def test_the_page_of_a_gateway_does_not_replace_the_model(
    web: WebServer, site: Site, content: bytes, headers: dict[str, str]
) -> None:
    url = web.url.replace("/dir", "/moved") if headers.get("Content-Type") == "text/plain" else web.url
    site.start("first", url)
    web.content, web.headers, web.ignores_range = content, {"ETag": None, **headers}, True
    assert site.start("second", url) == MODEL


def test_a_link_that_makes_no_progress_fails(web: WebServer, site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transfer, "STALL_SECONDS", 0.2)
    web.cuts = [0] * 10_000
    assert site.start("pod", web.url) == Failure.INCOMPLETE


@pytest.mark.parametrize("variable", ["HTTP_PROXY", "http_proxy", "WORKER_http_proxy"])
def test_the_proxy_of_the_worker_is_used(
    web: WebServer, site: Site, monkeypatch: pytest.MonkeyPatch, variable: str
) -> None:
    monkeypatch.setattr(os, "environ", {**os.environ, variable: web.url.removesuffix("/dir/m.bin")})
    assert site.start("pod", "http://models.invalid/m.bin") == MODEL


def test_a_socks_proxy_is_no_obstacle_for_an_exempt_server(
    web: WebServer, site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "environ", {**os.environ, "ALL_PROXY": "socks5://127.0.0.1:1", "NO_PROXY": "127.0.0.1"})
    assert site.start("pod", web.url) == MODEL


def test_the_proxy_can_refer_to_a_variable_from_env_from(
    web: WebServer, site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    variables = {"HTTP_PROXY": "http://127.0.0.1:$(PORT)", "WORKER_PORT": str(web.server_port)}
    monkeypatch.setattr(os, "environ", {**os.environ, **variables})
    assert site.start("pod", "http://models.invalid/m.bin") == MODEL


def flipped(content: bytes, position: int) -> bytes:
    result = bytearray(content)
    result[position] ^= 1
    return bytes(result)


def zipped(name: str, content: bytes) -> bytes:
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as file:
        file.writestr(name, content)
    return archive.getvalue()


@pytest.mark.parametrize(
    ("name", "content", "expected"),
    [
        ("m.tar.gz", tar({"./a/m": b"1"}, {"a/latest": "m"}), {"a/m": b"1", "a/latest": b"1"}),
        ("m.zip", zipped("a/m", b"1"), {"a/m": b"1"}),
        ("m.tgz", tar({"../outside": b"1"}), Failure.INCOMPLETE),
        ("m.zip", zipped("../outside", b"1"), Failure.INCOMPLETE),
        ("m.tgz", tar({"up/outside": b"1"}, {"up": ".."}), Failure.INCOMPLETE),
        ("m.tgz", tar({}, {"a": "/etc/passwd"}), Failure.INCOMPLETE),
        ("m.tgz", tar({}, {"a": "b", "b": "a"}), Failure.INCOMPLETE),
        ("m.zip", b"no archive", Failure.INCOMPLETE),
        ("m.tgz", flipped(tar({"m": b"1"}), -6), Failure.INCOMPLETE),
        ("m.tar", flipped(gzip.decompress(tar({"a": b"1", "b": b"2"})), 1024), Failure.INCOMPLETE),
        ("m.tgz", tar({"\udcc4": b"1"}), {"\\xc4": b"1"}),
    ],
    ids=[
        "tar",
        "zip",
        "tar with ..",
        "zip with ..",
        "through a link",
        "a link to the node",
        "a loop",
        "damaged",
        "a wrong CRC",
        "a damaged header",
        "not UTF-8",
    ],
)
def test_an_archive_is_unpacked_only_inside_the_directory(
    web: WebServer, site: Site, name: str, content: bytes, expected: object
) -> None:
    web.content, url = content, web.url.replace("m.bin", name)
    assert site.start("pod", url) == expected
    assert not list(site.pods.parent.rglob("outside"))
    web.status = 503
    shutil.rmtree(site.cache)
    assert site.start("pod", url) == expected


@pytest.mark.parametrize("name", ["m.bin", "m.tgz"])
def test_a_file_of_unknown_size_does_not_fill_the_disk(
    web: WebServer, site: Site, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    limit_disk(monkeypatch, lambda: CUT - sum(blob.stat().st_size for blob in site.blobs()))
    web.ignores_range, web.framing, web.content = True, "chunks", tar(MODEL) if name == "m.tgz" else LARGE
    assert site.start("pod", web.url.replace("m.bin", name)) == Failure.NO_SPACE
    assert max(file.stat().st_size for file in site.pods.parent.rglob("*")) <= CUT


@pytest.mark.parametrize("name", ["m.bin", "m.tgz"])
def test_a_full_disk_loses_only_as_many_of_the_oldest_downloads_as_needed(
    web: WebServer, site: Site, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    for age, worker in enumerate(("old", "recent")):
        web.content = worker.encode().ljust(len(LARGE))
        site.start(worker, web.url, f"--worker={worker}")
        os.utime(max(site.cache.glob("*/leases/*"), key=os.path.getmtime), (time.time() - 99 + age,) * 2)
    web.content = tar(MODEL) if name == "m.tgz" else LARGE
    capacity = 3 * len(LARGE) + len(web.content) - 1
    limit_disk(monkeypatch, lambda: capacity - sum(blob.stat().st_size for blob in site.blobs()))
    assert site.start("pod", web.url.replace("m.bin", name)) == MODEL
    assert {blob.read_bytes()[:6] for blob in site.blobs()} == {b"recent", web.content[:6]}
    web.status, capacity = 503, 0
    assert site.start("offline", web.url.replace("m.bin", name)) == Failure.NO_SPACE


def test_two_urls_share_a_directory(web: WebServer, site: Site) -> None:
    site.start("pod", web.url)
    site.start("pod", f"{web.url}2", container=1)
    (site.pods / "pod/m.bin").unlink()
    assert site.start("pod", web.url) == {"m.bin": LARGE, "m.bin2": LARGE}
    assert web.sent == 2 * len(LARGE)


def test_a_redirect_may_lead_to_https_but_not_away_from_it(
    web: WebServer, site: Site, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    authority, context, secure = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), WebServer()
    authority.issue_cert("127.0.0.1").configure_cert(context)
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    secure.socket = context.wrap_socket(secure.socket, server_side=True)
    http, https = f"http://127.0.0.1:{web.server_port}", f"https://127.0.0.1:{secure.server_port}"
    web.moved_to, secure.moved_to = https, http
    with serving(secure):
        assert site.start("up", f"{http}/moved/m.bin") == MODEL
        assert site.start("down", f"{https}/moved/m.bin") == Failure.INCOMPLETE
        assert site.start("up and down", f"{http}/moved/moved/m.bin") == Failure.INCOMPLETE
    assert web.sent == 0
