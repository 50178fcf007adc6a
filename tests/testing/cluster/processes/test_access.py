"""Only the user of a cluster that runs processes, and root, can use it."""

import os
import socket
import stat
import tempfile
from pathlib import Path
from typing import Any

import pytest

from pysedna.testing.cluster import DirectoryError, LocalCluster, ProcessOptions, StartError
from pysedna.testing.cluster.processes.nodes import private_directory
from tests.testing.cluster.processes.pods import Pods

ALLOWED = ProcessOptions(allow_root=True)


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
