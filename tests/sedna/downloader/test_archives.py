"""Which files are archives, and what their names and links become."""

import bz2
import gzip
import io
import lzma
import pickle
import random
import shutil
import stat
import subprocess
import tarfile
import zipfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from pysedna.sedna.downloader import Failure
from pysedna.sedna.downloader.archives import unpack
from pysedna.sedna.downloader.disk import Disk
from pysedna.sedna.downloader.outcome import DownloadError
from tests.sedna.downloader.site import LARGE, Site, WebServer, serving, tar

WINDOWS, UNIX = 0, 3
HARD, SOFT = tarfile.LNKTYPE, tarfile.SYMTYPE
TAR = gzip.decompress(tar({"m": LARGE}))


@pytest.fixture
def web() -> Iterator[WebServer]:
    with serving(WebServer()) as server:
        yield server


def zip_of(system: int, files: Mapping[str, bytes], modes: Mapping[str, int] | None = None) -> bytes:
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for name, data in files.items():
            member = zipfile.ZipInfo(name)
            member.create_system, member.external_attr = system, (modes or {}).get(name, 0) << 16
            archive.writestr(member, data)
    return content.getvalue()


def tar_of(*members: tuple[str, bytes] | tuple[str, bytes, str]) -> bytes:
    """Return a compressed archive. A file is its name and content, and a link is its name, type and target."""
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w:gz") as archive:
        for name, value, *target in members:
            member = tarfile.TarInfo(name)
            if target:
                member.type, member.linkname = value, target[0]
            else:
                member.size = len(value)
            archive.addfile(member, io.BytesIO(value))
    return content.getvalue()


def unpacked(folder: Path, name: str, content: bytes) -> dict[str, bytes]:
    (folder / name).write_bytes(content)
    files = unpack(folder / name, name, folder / "ours", "", disk=Disk(folder), make_room=lambda sizes: None)
    return {file.path: (folder / "ours" / file.path).read_bytes() for file in files}


ZIPS = {
    "PowerShell": (zip_of(WINDOWS, {"a\\": b"", "a\\b\\c": b"1", "empty\\": b""}), {"a/b/c": b"1"}),
    "a backslash on Unix": (zip_of(UNIX, {"a\\b": b"1"}), {"a\\b": b"1"}),
    "a backslash beside a slash": (zip_of(WINDOWS, {"a/b\\c": b"1", "d\\e": b"2"}), {"a/b\\c": b"1", "d/e": b"2"}),
    "a program": (zip_of(UNIX, {"run": b"1"}, {"run": stat.S_IFREG | 0o755}), {"run": b"1"}),
    "a link": (zip_of(UNIX, {"a/l": b"../m", "m": b"1"}, {"a/l": stat.S_IFLNK | 0o777}), {"a/l": b"1", "m": b"1"}),
}


@pytest.mark.parametrize(("content", "expected"), ZIPS.values(), ids=ZIPS)
def test_a_zip_is_unpacked_as_with_unzip(tmp_path: Path, content: bytes, expected: object) -> None:
    def tree(folder: Path) -> dict[Path, object]:
        return {
            path.relative_to(folder): path.is_dir() or (path.read_bytes(), path.stat().st_mode & stat.S_IXUSR)
            for path in folder.rglob("*")
        }

    assert unpacked(tmp_path, "m.zip", content) == expected
    if unzip := shutil.which("unzip"):
        subprocess.run([unzip, "-q", "m.zip", "-d", "theirs"], cwd=tmp_path, check=False)  # it warns of backslashes
        subprocess.run(["chmod", "-R", "u+rwX", "theirs"], cwd=tmp_path, check=True)  # the folders have no valid mode
        assert tree(tmp_path / "ours") == tree(tmp_path / "theirs")


def test_a_zip_cannot_lead_out_of_the_directory(tmp_path: Path) -> None:
    with pytest.raises(DownloadError):
        unpacked(tmp_path, "m.zip", zip_of(WINDOWS, {"..\\outside": b"1"}))


@pytest.mark.parametrize("target", [b"v3", b"../m.zip", b"/var/log/debug.log"])
def test_a_link_in_a_zip_is_left_out_unless_it_leads_to_a_file_of_the_archive(tmp_path: Path, target: bytes) -> None:
    content = zip_of(UNIX, {"v3/m": b"1", "latest": target}, {"latest": stat.S_IFLNK})
    assert unpacked(tmp_path, "m.zip", content) == {"v3/m": b"1"}
    assert not (tmp_path / "ours/latest").exists()


@pytest.mark.parametrize("compress", [bytes, gzip.compress])
def test_a_tar_that_is_cut_between_two_members_is_an_error(tmp_path: Path, compress: Any) -> None:
    whole = gzip.decompress(tar_of(("a", b"1"), ("b", b"2")))
    with pytest.raises(DownloadError, match="end of the archive is missing"):
        unpacked(tmp_path, "m.tar", compress(whole[: 2 * tarfile.BLOCKSIZE]))


@pytest.mark.parametrize("name", ["best.pth.tar", "checkpoint.TAR"])
@pytest.mark.parametrize(
    "content",
    [zip_of(WINDOWS, {"best/data.pkl": LARGE}), pickle.dumps({"epoch": 1}, 2), gzip.compress(pickle.dumps(LARGE))],
    ids=["zip", "pickle", "compressed pickle"],
)
def test_a_tar_file_that_is_no_archive_arrives_as_it_is(web: WebServer, site: Site, name: str, content: bytes) -> None:
    web.content = content
    assert site.start("pod", web.url.replace("m.bin", name)) == {name: content}


@pytest.mark.parametrize("compress", [bytes, gzip.compress, bz2.compress, lzma.compress])
def test_a_real_archive_with_the_name_of_a_checkpoint_is_unpacked_unless_it_is_cut(
    web: WebServer, site: Site, compress: Any
) -> None:
    url, whole = web.url.replace("m.bin", "best.pth.tar"), compress(TAR)
    for length in (0, 20, 104, 300, len(whole) // 2):
        web.content = whole[:length]
        assert site.start("pod", url) == Failure.INCOMPLETE, length
    web.content = whole
    assert site.start("pod", url) == {"m": LARGE}


def test_an_archive_whose_first_header_is_damaged_is_an_error(web: WebServer, site: Site) -> None:
    web.content = b"?" * 200 + TAR[200:]
    assert site.start("pod", web.url.replace("m.bin", "m.tar")) == Failure.INCOMPLETE


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ([("d/a", SOFT, "../b"), ("b", SOFT, "./c"), ("./c", b"1")], {"d/a": b"1", "b": b"1", "c": b"1"}),
        ([("c", b"1"), ("b", SOFT, "c"), ("a", SOFT, "b")], {"a": b"1", "b": b"1", "c": b"1"}),
        ([("a", b"1"), ("d/h", HARD, "a"), ("s", SOFT, "a"), ("a", b"2")], {"a": b"2", "d/h": b"1", "s": b"2"}),
        ([("a", b"1"), ("s", SOFT, "a"), ("h", HARD, "s")], {"a": b"1", "s": b"1", "h": b"1"}),
        ([("a", b"1"), ("a", HARD, "a")], {"a": b"1"}),
        ([("a", b"1"), ("s", SOFT, "a"), ("s", b"2")], {"a": b"1", "s": b"2"}),
        ([("a", b"1"), ("s", b"2"), ("s", SOFT, "a")], {"a": b"1", "s": b"1"}),
    ],
    ids=["forward", "backward", "a new target", "hard to soft", "to itself", "link, then file", "file, then link"],
)
def test_a_link_becomes_a_copy_of_what_it_would_lead_to(tmp_path: Path, members: list[Any], expected: object) -> None:
    assert unpacked(tmp_path, "m.tgz", tar_of(*members)) == expected


@pytest.mark.parametrize("kind", [HARD, SOFT])
def test_links_do_not_cause_an_archive_to_be_read_again_and_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: bytes
) -> None:
    class Counted(io.FileIO):
        total = 0

        def read(self, size: int | None = -1, /) -> bytes:
            data = super().read(size)
            Counted.total += len(data)
            return data

    files = {str(number): random.Random(number).randbytes(20_000) for number in range(50)}
    content = tar_of(*files.items(), *((f"link-{name}", kind, name) for name in reversed(files)))
    open_tar = tarfile.open
    with Counted(tmp_path / "m.tgz", "w+") as file:
        monkeypatch.setattr(tarfile, "open", lambda path, **options: open_tar(fileobj=file, **options))
        assert unpacked(tmp_path, "m.tgz", content) == files | {f"link-{name}": data for name, data in files.items()}
    assert len(content) <= Counted.total < 3 * len(content)
