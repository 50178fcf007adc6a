"""Only the user of a cluster that runs processes, and root, can use it."""

from __future__ import annotations

import os
import socket
import stat
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import pytest

from informers import Client
from pysedna.testing.cluster import DirectoryError, LocalCluster, ProcessOptions, StartError
from pysedna.testing.cluster.http.peers import encode_address, owner
from pysedna.testing.cluster.processes.nodes import private_directory
from tests.testing.cluster.processes.pods import Pods

ALLOWED = ProcessOptions(allow_root=True)
REQUEST = """
import sys, urllib.error, urllib.request
for _ in range(int(sys.argv[2])):
    try:
        print(urllib.request.urlopen(sys.argv[1]).status)
    except urllib.error.HTTPError as error:
        print(error.status, error.read().decode())
"""
TABLE = """  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 0100007F:C350 01 00000000:00000000 00:00000000 00000000     0        0 11 1
   1: 0100007F:C350 0100007F:1F90 01 00000000:00000000 00:00000000 00000000  1000        0 12 1
   2: 0100007F:C351 0100007F:1F90 06 00000000:00000000 03:00000000 00000000     0        0 0 3
"""


@pytest.mark.parametrize(("port", "user"), [(50000, 1000), (50001, None), (50002, None)])
def test_the_kernel_knows_who_owns_an_open_socket(port: int, user: int | None) -> None:
    assert owner(TABLE, encode_address(("127.0.0.1", port)), encode_address(("127.0.0.1", 8080))) == user


@pytest.mark.parametrize(("host", "path"), [("127.0.0.1", "/proc/net/tcp"), ("::1", "/proc/net/tcp6")])
def test_an_own_connection_belongs_to_this_user(host: str, path: str) -> None:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        server = socket.create_server((host, 0), family=family)
    except OSError:
        pytest.skip(f"this machine has no address {host}")
    with server, socket.create_connection(server.getsockname()[:2]) as client:
        near, far = (encode_address(address[:2]) for address in (client.getsockname(), client.getpeername()))
        assert owner(Path(path).read_text(), near, far) == os.getuid()


def test_another_user_is_refused_on_each_connection(
    own_cluster: tuple[Client, str, Path], ordinary_python: list[str]
) -> None:
    client, *_ = own_cluster
    command = [*ordinary_python, "-c", REQUEST, f"{client.server}/api/v1/secrets", "20"]
    output = subprocess.run(command, capture_output=True, text=True, check=True, cwd="/").stdout
    answers = output.splitlines()
    assert len(answers) == 20
    assert all(answer.startswith("403 ") and "not of user 65534" in answer for answer in answers)


def test_other_users_cannot_read_the_files_of_a_cluster(own_pods: Pods) -> None:
    own_pods.output("p", "echo secret")
    assert stat.S_IMODE(own_pods.directory.stat().st_mode) == 0o700
    files = [path for path in (own_pods.directory / "pods").rglob("*") if path.is_file()]
    assert files
    assert [path for path in files if stat.S_IMODE(path.stat().st_mode) & 0o077] == []


def test_a_directory_that_others_can_read_is_refused(tmp_path: Path) -> None:
    tmp_path.chmod(0o755)
    with pytest.raises(DirectoryError, match=f"other users have access to the directory {tmp_path}"):
        private_directory(tmp_path)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"host": "0.0.0.0"}, "host: pods run as processes of this user, so it must be a loopback address"),
        ({"processes": ["n2"]}, "processes: unknown nodes: n2; the nodes are n1"),
        ({"controllers": False}, "processes: pods only run with controllers=True"),
    ],
)
def test_a_cluster_that_would_not_be_safe_or_would_not_run_pods_is_refused(options: Any, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        LocalCluster(
            **{"nodes": ["n1"], "processes": True, "process_options": ProcessOptions(allow_root=True), **options}
        )


def test_running_pods_as_root_is_refused_by_default(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "getuid", lambda: 0)
    with pytest.raises(ValueError, match="pods would run as root"):
        LocalCluster(processes=True)


def test_a_cluster_that_cannot_start_leaves_no_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with socket.create_server(("127.0.0.1", 0)) as taken, pytest.raises(StartError, match="cannot listen"):
        LocalCluster(port=taken.getsockname()[1], processes=True, process_options=ALLOWED).start()
    assert [*tmp_path.iterdir()] == []
