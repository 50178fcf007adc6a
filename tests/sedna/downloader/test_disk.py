"""Downloads onto a small file system of their own, which needs root."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from pysedna.sedna.downloader import Failure
from tests.sedna.downloader.site import LARGE, OTHER, Site, WebServer, serving, tar

SIZE, INODES = 4 << 20, 2000


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    mount = ["mount", "-t", "tmpfs", "-o", f"size={SIZE},nr_inodes={INODES}", "tmpfs", str(tmp_path)]
    if subprocess.run(mount, capture_output=True, check=False).returncode:
        pytest.skip("needs root, to mount a file system")
    yield Site(tmp_path, monkeypatch)
    subprocess.run(["umount", "--lazy", tmp_path], check=True)


@pytest.fixture
def web() -> Iterator[WebServer]:
    with serving(WebServer()) as server:
        yield server


@pytest.mark.parametrize(
    ("count", "size"), [(1500, 300), (INODES - 80, 0), (1, SIZE)], ids=["small files", "empty files", "one large file"]
)
def test_an_archive_that_is_too_large_spares_the_reserve_and_deletes_only_its_own_files(
    site: Site, web: WebServer, monkeypatch: pytest.MonkeyPatch, count: int, size: int
) -> None:
    site.start("good", web.url, "--revision=A")
    web.content = OTHER
    site.start("neighbour", web.url, "--worker=neighbour")
    before, statvfs, seen = shutil.disk_usage(site.cache).free, os.statvfs, []
    monkeypatch.setattr(os, "statvfs", lambda path: seen.append(statvfs(path)) or seen[-1])
    web.content = tar({str(number): bytes(size) for number in range(count)})

    assert site.start("new", f"{web.url}.tgz", "--revision=B", "--keep=A") == Failure.NO_SPACE
    assert min(each.f_bavail / each.f_blocks for each in seen) > 0.099
    assert min(each.f_favail / each.f_files for each in seen) > 0.049
    assert shutil.disk_usage(site.cache).free == before
    assert {blob.read_bytes() for blob in site.blobs()} == {LARGE, OTHER}


def test_a_worker_can_go_back_on_a_disk_whose_reserve_is_already_in_use(site: Site, web: WebServer) -> None:
    site.start("good", web.url, "--revision=A")
    (site.pods / "logs").write_bytes(bytes(shutil.disk_usage(site.cache).free - SIZE // 12))
    web.content = OTHER
    assert site.start("new", web.url, "--revision=B", "--keep=A") == Failure.NO_SPACE
    assert site.start("back", web.url, "--revision=A") == {"m.bin": LARGE}


def test_an_archive_that_may_not_fit_deletes_no_model_to_which_a_neighbour_may_go_back(
    site: Site, web: WebServer
) -> None:
    web.content = model = os.urandom(SIZE // 4)
    site.start("neighbour", web.url, "--worker=neighbour", "--revision=A")
    web.content = tar({"random": os.urandom(SIZE // 4), "zeros": bytes(SIZE)})
    assert site.start("new", f"{web.url}.tgz") == Failure.NO_SPACE
    web.content = tar({"random": os.urandom(SIZE // 2)})
    assert site.start("larger", f"{web.url}.tgz") == Failure.NO_SPACE
    assert [blob.read_bytes() for blob in site.blobs()] == [model]


def test_the_files_of_a_killed_attempt_do_not_make_the_disk_count_as_already_full(site: Site, web: WebServer) -> None:
    (staged := site.pods / "pod.0/staged").mkdir(parents=True)
    (staged / "data").write_bytes(data := bytes(SIZE * 95 // 100))
    web.content = tar({"data": data})
    assert site.start("pod", f"{web.url}.tgz") == Failure.NO_SPACE
