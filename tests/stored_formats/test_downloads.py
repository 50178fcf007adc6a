"""While the server is down, a pod gets its model from what an earlier version of the downloader has stored."""

import os
import shutil
from pathlib import Path
from unittest import mock

import pytest

from pysedna.sedna.downloader.outcome import Failure, UnavailableError
from pysedna.sedna.downloader.program import main
from pysedna.sedna.downloader.web import WebSource

SAMPLES = Path(__file__).parent / "samples/8393b4c1/downloader"


def download(folder: Path, revision: str, *options: str, is_asked: bool) -> dict[str, str]:
    """Run the downloader of a pod, and return the pod's files. In the sample, v1 last worked and v2 is on trial."""
    url, paths = f"http://127.0.0.1:18393/{revision}.pb", [str(folder / each) for each in ("cache", "files", "state")]
    down = UnavailableError(Failure.INCOMPLETE, "the server is down")
    with mock.patch.object(WebSource, "look_up", side_effect=down) as look_up, mock.patch.dict(os.environ):
        assert main([url, *paths, "--worker", "edge", "--revision", revision, "--keep", "v1", *options]) == 0
    assert look_up.called == is_asked
    return {each.name: each.read_text() for each in (folder / "files").iterdir()}


@pytest.fixture
def node(tmp_path: Path) -> Path:
    # A lease expires by its modification time, so the copies must be new files.
    shutil.copytree(SAMPLES / "cache", tmp_path / "cache" / str(os.geteuid()), copy_function=shutil.copyfile)
    return tmp_path


def test_the_revision_that_last_worked_gets_its_files_without_asking_the_server(node: Path) -> None:
    assert download(node, "v1", is_asked=False) == {"v1.pb": "weights 1\n"}


def test_a_complete_download_stands_in_for_the_server(node: Path) -> None:
    assert download(node, "v2", is_asked=True) == {"v2.pb": "weights 2\n"}


def test_a_download_without_an_edition_still_stands_in_for_its_own_worker(node: Path) -> None:
    assert download(node, "v2", "--edition=uid", is_asked=True) == {"v2.pb": "weights 2\n"}


def test_a_pod_that_starts_again_keeps_its_own_copy(tmp_path: Path) -> None:
    shutil.copytree(SAMPLES / "pod", tmp_path, dirs_exist_ok=True)
    assert download(tmp_path, "v2", is_asked=False) == {"v2.pb": "weights 2\n"}
