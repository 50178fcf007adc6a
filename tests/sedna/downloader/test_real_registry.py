"""Downloads from the registry of the project Distribution, to which ORAS and Buildah have pushed.

The registry asks for a password. Its certificate authority is made with the `openssl` commands that the guides of
registries show, so it lacks the extensions that Python requires by default.
"""

import json
import os
import platform
import shutil
import socket
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from pysedna.sedna.downloader import AUTHORITY, LOGINS, Failure
from tests.sedna.downloader.registry import LOGIN
from tests.sedna.downloader.site import LARGE
from tests.support.ports import reserve_port
from tests.support.waiting import eventually

pytestmark = pytest.mark.slow
HTPASSWD = "me:$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"  # the password is "secret"
CERTIFICATES = """
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout ca.key -out ca.crt
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=registry -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key \
        -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
    mkdir trusted; cp ca.crt trusted
"""
TOOLS = """
    oras_push() { oras push --registry-config "$KEYS/logins.json" --ca-file "$KEYS/ca.crt" "$REFERENCE" "$@"; }
    buildah() { command buildah --storage-driver vfs --root "$KEYS/images" --runroot "$KEYS/run" "$@"; }
    build() { printf '%s\\n' "FROM scratch" "${@:2}" | buildah build --layers --isolation chroot $1 --file - .; }
    push() { buildah "$@" --authfile "$KEYS/logins.json" --cert-dir "$KEYS/trusted" "$NAME" "docker://$REFERENCE"; }
"""


@dataclass(frozen=True)
class Registry:
    host: str
    keys: Path

    def publish(self, folder: Path, script: str) -> str:
        """Run a script that pushes files of `folder`, and return their URL."""
        (folder / "model").mkdir(parents=True)
        for name, content in {"model/weights.bin": LARGE, "amd64": b"amd64", "arm64": b"arm64"}.items():
            (folder / name).write_bytes(content)
        (folder / "model/current.bin").symlink_to("weights.bin")
        name = f"net-{os.urandom(4).hex()}"
        run(TOOLS + script, folder, KEYS=str(self.keys), NAME=name, REFERENCE=f"{self.host}/models/{name}:1")
        return f"oci://{self.host}/models/{name}:1"


def run(script: str, folder: Path, **variables: str) -> None:
    subprocess.run(["bash", "-euc", script], cwd=folder, env=os.environ | variables, check=True)


@pytest.fixture(scope="module")
def running_registry(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Registry]:
    if not all(map(shutil.which, ("docker-registry", "buildah", "oras", "openssl"))):
        stop = pytest.fail if os.environ.get("REQUIRE_REGISTRY") else pytest.skip
        stop("docker-registry, buildah, openssl (Debian) or oras (conda-forge) is not on the PATH")
    run(CERTIFICATES, keys := tmp_path_factory.mktemp("registry"))
    with reserve_port() as port:
        host = f"127.0.0.1:{port}"
        config = {
            "version": "0.1",
            "log": {"level": "error", "accesslog": {"disabled": True}},
            "storage": {"filesystem": {"rootdirectory": "blobs"}},
            "auth": {"htpasswd": {"realm": "models", "path": "htpasswd"}},
            "http": {"addr": host, "tls": {"certificate": "tls.crt", "key": "tls.key"}},
        }
        (keys / "config.yml").write_text(json.dumps(config))
        (keys / "htpasswd").write_text(HTPASSWD)
        (keys / "logins.json").write_text(json.dumps({"auths": {host: {"auth": LOGIN}}}))
        with subprocess.Popen(["docker-registry", "serve", "config.yml"], cwd=keys) as server:
            try:
                eventually(partial(socket.create_connection, ("127.0.0.1", port)), retry_on=(OSError,)).close()
                yield Registry(host, keys)
            finally:
                server.kill()


@pytest.fixture
def registry(running_registry: Registry, monkeypatch: pytest.MonkeyPatch) -> Registry:
    monkeypatch.setenv(AUTHORITY, str(running_registry.keys / "ca.crt"))
    monkeypatch.setenv(LOGINS, (running_registry.keys / "logins.json").read_text())
    return running_registry


MODEL = {"model/weights.bin": LARGE, "model/current.bin": LARGE}
INDEX = 'for cpu in amd64 arm64; do build "--arch $cpu --manifest $NAME" "COPY $cpu /cpu"; done; '


@pytest.mark.parametrize(
    ("script", "files"),
    [
        pytest.param("oras_push model/weights.bin amd64", {"model/weights.bin": LARGE, "amd64": b"amd64"}, id="files"),
        pytest.param("oras_push model", MODEL, id="a folder"),
        pytest.param('build "--tag $NAME" "COPY model /model"; push push --format v2s2', MODEL, id="a Docker image"),
        pytest.param(
            'build "--tag $NAME" "COPY model/weights.bin /m" "COPY arm64 /m"; push push --compression-format zstd',
            {"m": b"arm64"},
            id="layers with zstd",
        ),
        pytest.param(INDEX + "push manifest push --all", {"cpu": b"arm64"}, id="an index"),
    ],
)
def test_a_pod_gets_what_was_pushed(site, registry, tmp_path, monkeypatch, script, files):
    monkeypatch.setattr(platform, "machine", lambda: "aarch64")
    assert site.start("pod", registry.publish(tmp_path / "source", script)) == files


def test_a_missing_tag_login_or_authority_has_its_own_exit_code(site, registry, tmp_path, monkeypatch):
    url = registry.publish(tmp_path / "source", "oras_push amd64")
    assert site.start("pod", f"{url}0") == Failure.NOT_FOUND
    monkeypatch.delenv(LOGINS)
    assert site.start("pod", url) == Failure.REJECTED
    monkeypatch.delenv(AUTHORITY)
    assert site.start("pod", url) == Failure.TLS
