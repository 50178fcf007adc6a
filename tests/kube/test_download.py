"""`pysedna install-kube`, against a conda channel and a download site on loopback, whose programs are scripts."""

import hashlib
import io
import json
import subprocess
import sys
import tarfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from pysedna.cli import cli
from pysedna.testing import BinariesMissingError, InstallError, Settings, install_binaries
from pysedna.testing.control_plane import download
from pysedna.testing.control_plane.binaries import find_binaries
from pysedna.testing.control_plane.download import PACKAGES, Package
from tests.support.command_line import CliRunner

pytestmark = pytest.mark.kube  # `make kube` installs py-rattler

PLATFORM = str(pytest.importorskip("rattler").Subdir.current())
RELEASE = f"/channel/release/v1.38.2/bin/linux/{'amd64' if PLATFORM == 'linux-64' else 'arm64'}"
LAST = f"{PACKAGES[-1].name}-{PACKAGES[-1].version}-0.tar.bz2"


def archive_of(package: Package) -> bytes:
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w:bz2") as archive:
        for name in (*package.programs, "unwanted"):
            script = f"#!/bin/sh\necho {name}\n".encode()
            entry = tarfile.TarInfo(f"bin/{name}")
            entry.size, entry.mode = len(script), 0o755
            archive.addfile(entry, io.BytesIO(script))
    return data.getvalue()


class Channel(ThreadingHTTPServer):
    """Serves `index` and `files`. While `flowing` is not set, the request for the last package gets no response."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/channel"
        self.files, self.index, self.requests = {}, {}, []
        self.flowing, self.stalled = threading.Event(), threading.Event()
        self.flowing.set()
        self.site = {"/channel/release/stable-1.38.txt": b"v1.38.2"}
        for name in ("kube-apiserver", "kube-controller-manager", "kubectl"):
            data = self.site[f"{RELEASE}/{name}"] = f"#!/bin/sh\necho {name} v1.38.2\n".encode()
            self.site[f"{RELEASE}/{name}.sha256"] = hashlib.sha256(data).hexdigest().encode()
        for package in PACKAGES:
            name = f"{package.name}-{package.version}-0.tar.bz2"
            data = self.files[name] = archive_of(package)
            self.index[name] = {
                "name": package.name,
                "version": package.version,
                "build": "0",
                "build_number": 0,
                "size": len(data),
                "sha256": hashlib.sha256(data).hexdigest(),
            }


class Handler(BaseHTTPRequestHandler):
    server: Channel

    def do_GET(self) -> None:
        channel, name = self.server, self.path.rpartition("/")[2]
        channel.requests.append(name)
        if name == LAST and not channel.flowing.is_set():
            channel.stalled.set()
            channel.flowing.wait()
            return
        body = json.dumps({"packages": channel.index}).encode() if name == "repodata.json" else channel.files.get(name)
        body = body or channel.site.get(self.path)
        self.send_response(200 if body else 404)
        self.end_headers()
        self.wfile.write(body or b"")

    def do_HEAD(self) -> None:
        self.send_error(404)

    def log_message(self, format: str, *args: object) -> None:
        """Keep stderr for the command."""


@pytest.fixture
def channel(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Channel]:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    monkeypatch.setattr(download, "PACKAGES", [replace(package, sha256={}) for package in PACKAGES])
    with Channel() as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.flowing.set()
        server.shutdown()
        thread.join()


def cached() -> list[str]:
    return sorted(path.name for path in Settings.from_environment().cache.rglob("*") if path.is_file())


def assert_fails(channel: str, message: str, version: str | None = None) -> str:
    with pytest.raises(InstallError, match=message) as caught:
        install_binaries(version=version, mirror=channel, channel=channel)
    assert cached() == ["lock"]
    return str(caught.value)


def test_the_command_keeps_only_the_programs_and_prints_their_folder(channel: Channel) -> None:
    result = CliRunner().invoke(cli, ["install-kube", "--channel", channel.url])
    assert cached() == ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "lock"]
    assert subprocess.check_output([Path(result.stdout.strip(), "kubectl")]) == b"kubectl\n"


@pytest.mark.parametrize("version", ["1.38.2", "v1.38.2", "1.38"])
def test_another_version_comes_from_the_download_site_with_our_etcd(channel: Channel, version: str) -> None:
    sources = ["--channel", channel.url, "--mirror", channel.url]
    folder = Path(CliRunner().invoke(cli, ["install-kube", "--version", version, *sources]).stdout.strip())
    assert cached() == ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "lock"]
    assert [subprocess.check_output([folder / name]) for name in ("kubectl", "etcd")] == [
        b"kubectl v1.38.2\n",
        b"etcd\n",
    ]
    assert install_binaries(version=version, mirror="http://127.0.0.1:1", channel="http://127.0.0.1:1") == folder


@pytest.mark.parametrize(
    ("file", "content", "message"),
    [
        ("kubectl", b"other", "kubectl: expected SHA-256"),
        ("kubectl.sha256", b"<html>" * 1000, "kubectl.sha256: expected .* bytes"),
        ("kube-apiserver.sha256", None, "404.*check that this version exists"),
    ],
    ids=["changed", "no checksum", "missing"],
)
def test_a_bad_release_installs_nothing(channel: Channel, file: str, content: bytes | None, message: str) -> None:
    channel.site[f"{RELEASE}/{file}"] = content
    assert_fails(channel.url, message, "1.38.2")


@pytest.mark.parametrize(("options", "message"), [([], "needs --version"), (["--version=1.38"], "expected the URL")])
def test_a_mirror_needs_a_version_and_a_scheme(channel: Channel, options: list[str], message: str) -> None:
    result = CliRunner().invoke(cli, ["install-kube", "--channel", channel.url, "--mirror", "127.0.0.1:1", *options])
    assert result.exit_code
    assert message in result.output


def test_progress_rises_to_the_size_of_all_packages(channel: Channel) -> None:
    reports = []
    install_binaries(channel=channel.url, progress=lambda *report: reports.append(report))
    total = sum(map(len, channel.files.values()))
    assert reports == sorted(reports)
    assert reports[-1] == (total, total)


def test_concurrent_and_later_installations_download_once(channel: Channel) -> None:
    with ThreadPoolExecutor() as pool:
        folders = set(pool.map(lambda _: install_binaries(channel=channel.url), range(3)))
    assert folders == {install_binaries(channel="http://127.0.0.1:1")}
    assert channel.requests.count(LAST) == 1


def test_a_deleted_program_is_installed_again(channel: Channel) -> None:
    (install_binaries(channel=channel.url) / "etcd").unlink()
    assert (install_binaries(channel=channel.url) / "etcd").exists()


@pytest.mark.parametrize(
    ("content", "message"),
    [(b"other", "expected SHA-256"), (bytes(9999), r"expected \d+ bytes"), (None, "cannot download.*404")],
    ids=["changed", "too large", "missing"],
)
def test_a_bad_package_installs_nothing(channel: Channel, content: bytes | None, message: str) -> None:
    channel.files[LAST] = content
    assert_fails(channel.url, message)


def test_the_index_cannot_override_a_pinned_checksum(channel: Channel) -> None:
    download.PACKAGES[0].sha256[PLATFORM] = "ab" * 32
    assert_fails(channel.url, "has no etcd .* with SHA-256 abab")


def test_a_platform_without_a_package_is_named_with_the_alternative(channel: Channel) -> None:
    del channel.index[LAST]
    assert_fails(channel.url, f"has no kubernetes-client .* for {PLATFORM}: set KUBEBUILDER_ASSETS")


def test_an_unreachable_channel_is_reported_with_the_cause(channel: Channel) -> None:
    assert_fails("http://127.0.0.1:1", "Connection refused.*check the network")


def test_errors_do_not_show_the_credentials_of_a_mirror(channel: Channel) -> None:
    del channel.files[LAST]
    assert "hunter2" not in assert_fails(channel.url.replace("//", "//me:hunter2@") + "/t/hunter2/main", "404")


def test_a_stalled_download_is_given_up(channel: Channel, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(download, "_STALL_SECONDS", 0.3)
    channel.flowing.clear()
    with pytest.raises(InstallError, match="no data for"):
        install_binaries(channel=channel.url)


def test_a_killed_installation_is_not_used_and_does_not_block_the_next(channel: Channel) -> None:
    script = f"""
from {download.__name__} import PACKAGES, install_binaries
for package in PACKAGES:
    package.sha256.clear()
install_binaries(channel={channel.url!r})
"""
    settings = Settings(cache=Settings.from_environment().cache)
    channel.flowing.clear()
    with subprocess.Popen([sys.executable, "-c", script]) as process:
        stalled = channel.stalled.wait(120)
        process.kill()
    assert stalled
    with pytest.raises(BinariesMissingError):
        find_binaries(settings, ["etcd"])
    channel.flowing.set()
    assert install_binaries(channel=channel.url) == find_binaries(settings)["etcd"].parent
