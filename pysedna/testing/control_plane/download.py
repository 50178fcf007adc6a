"""Installs the programs of the control plane, and kubectl, from conda-forge into the cache.

These programs need no other packages, so no conda environment is created. Each package is downloaded, verified and
unpacked, and only its programs are kept. The cache directory is put in place with a single rename, so it is either
complete or absent.
"""

import asyncio
import hashlib
import re
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from informers.support import checked, make_trusted_directory, needs_extra
from pysedna.testing.control_plane.binaries import ETCD_VERSION, KUBERNETES_VERSION, cache_directory, is_program
from pysedna.testing.control_plane.errors import InstallError
from pysedna.testing.control_plane.settings import ASSETS, Settings

if TYPE_CHECKING:
    from rattler import RepoDataRecord

type Progress = Callable[[int, int], None]


@dataclass(frozen=True, slots=True)
class Package:
    """A conda package, and the programs that are taken from it."""

    name: str
    version: str
    programs: tuple[str, ...]
    sha256: dict[str, str]
    """Maps a conda platform to the checksum of the build that was tested on that platform.

    On a platform that is not listed, the download is verified with the checksum in the channel's index.
    """


PACKAGES = (
    Package(
        "etcd",
        ETCD_VERSION,
        ("etcd",),
        {"linux-64": "0ecaf7feef2caa0eb0d9f7fb5054c40a54d269167020ec870f8697617361e8a4"},
    ),
    Package(
        "kubernetes-server",
        KUBERNETES_VERSION,
        ("kube-apiserver", "kube-controller-manager"),
        {"linux-64": "631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907"},
    ),
    Package(
        "kubernetes-client",
        KUBERNETES_VERSION,
        ("kubectl",),
        {"linux-64": "1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e"},
    ),
)

_INDEX_SECONDS = 180
_STALL_SECONDS = 60
_PROGRESS_SECONDS = 0.1
_USE_OTHER_PROGRAMS = f"set {ASSETS} to a directory with the programs"
_CHECK_NETWORK = f"check the network connection and HTTPS_PROXY, or {_USE_OTHER_PROGRAMS}"


@checked
def install_binaries(
    settings: Settings | None = None, *, channel: str = "conda-forge", progress: Progress = lambda done, total: None
) -> Path:
    """Install etcd, kube-apiserver, kube-controller-manager and kubectl into the cache, and return their directory.

    If the programs are already in the cache, the network is not used. If several calls run concurrently, one call
    installs the programs and the others wait for it.

    :param settings: the location of the cache; by default it is read from the environment variables
    :param channel: the name or URL of conda-forge or a mirror
    :param progress: a function that is called with the number of bytes downloaded so far and the total number of bytes
    :raises InstallError: the extra ``kube`` is missing, the channel is unreachable or lacks a package for this
        platform, or a checksum does not match
    :raises OSError: the cache cannot be written
    """
    settings = settings or Settings.from_environment()
    return install_packages(PACKAGES, cache_directory(settings), channel=channel, progress=progress)


def install_packages(
    packages: Sequence[Package],
    directory: Path,
    *,
    channel: str = "conda-forge",
    progress: Progress = lambda done, total: None,
) -> Path:
    """Install the programs of `packages` into `directory`, in the same way as `install_binaries`.

    If the directory already has all the programs, it is left as it is. Otherwise it is replaced.
    """
    if not _is_complete(packages, directory):
        with _staging_directory(directory.parent) as staging:
            if not _is_complete(packages, directory):
                asyncio.run(_install(packages, channel, staging, progress))
                shutil.rmtree(directory, ignore_errors=True)
                (staging / "bin").rename(directory)
    return directory


def _is_complete(packages: Sequence[Package], directory: Path) -> bool:
    return all(is_program(directory / program) for package in packages for program in package.programs)


@contextmanager
def _staging_directory(cache: Path) -> Iterator[Path]:
    """Lock the cache, and yield a temporary directory in it. The kernel releases the lock if the process dies."""
    import fcntl

    make_trusted_directory(cache)  # the programs in the cache will run as this user, so others must not change them
    staging = cache / "staging"
    with (cache / "lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(staging, ignore_errors=True)  # a process that was killed may have left this directory behind
        make_trusted_directory(staging / "bin")
        try:
            yield staging
        finally:
            shutil.rmtree(staging, ignore_errors=True)


async def _install(packages: Sequence[Package], channel: str, staging: Path, progress: Progress) -> None:
    with needs_extra("kube", "installing the control plane"):
        from rattler.package_streaming import extract

    records = await _find_builds(packages, channel, staging / "index")
    archives = [staging / Path(record.file_name).name for record in records]
    total = sum(record.size or 0 for record in records)
    for package, record, archive in zip(packages, records, archives, strict=True):
        await _download(record, archive, lambda: progress(sum(map(_size, archives)), total))
        _verify(archive, record.sha256 or b"")
        extract(archive, staging / package.name)
        for program in package.programs:
            (staging / package.name / "bin" / program).rename(staging / "bin" / program).chmod(0o755)
        shutil.rmtree(staging / package.name)


async def _find_builds(packages: Sequence[Package], channel: str, index_cache: Path) -> list[RepoDataRecord]:
    """Look up the build of each package for this platform."""
    from rattler import Gateway, Subdir

    platform = Subdir.current()
    specs = [f"{package.name} =={package.version}" for package in packages]
    try:
        async with asyncio.timeout(_INDEX_SECONDS):
            found = await Gateway(cache_dir=index_cache).query([channel], [platform], specs, recursive=False)
    except Exception as error:  # noqa: BLE001 - the exceptions of py-rattler have no common base
        raise InstallError(f"cannot read the conda channel ({_reason(error)}): {_CHECK_NETWORK}") from None
    records = [record for source in found for record in source]
    return [_select_build(package, records, str(platform)) for package in packages]


def _select_build(package: Package, records: list[RepoDataRecord], platform: str) -> RepoDataRecord:
    pinned = package.sha256.get(platform)
    builds = [
        record
        for record in records
        if record.name.normalized == package.name and record.sha256 and pinned in (None, record.sha256.hex())
    ]
    if not builds:
        description = f"{package.name} {package.version} for {platform}" + (f" with SHA-256 {pinned}" if pinned else "")
        raise InstallError(f"the conda channel has no {description}: {_USE_OTHER_PROGRAMS}")
    return max(builds, key=lambda record: record.build_number)


async def _download(record: RepoDataRecord, archive: Path, report: Callable[[], None]) -> None:
    """Download a package to the file `archive`.

    The download has no overall time limit. It fails if data stops arriving, or if the file grows beyond the size given
    in the channel's index.
    """
    from rattler import Client
    from rattler.package_streaming import download_to_path

    download = asyncio.create_task(download_to_path(Client.default_client(), record.url, archive))
    size, last_growth = 0, time.monotonic()
    while not download.done():  # if this loop raises an exception, asyncio.run cancels the download task
        await asyncio.wait([download], timeout=_PROGRESS_SECONDS)
        if _size(archive) > size:
            size, last_growth = _size(archive), time.monotonic()
            report()
        if record.size and size > record.size:
            raise InstallError(f"{archive.name}: expected {record.size} bytes, got more")
        if time.monotonic() - last_growth > _STALL_SECONDS:
            raise InstallError(f"cannot download {archive.name} (no data for {_STALL_SECONDS} s): {_CHECK_NETWORK}")
    if error := download.exception():
        raise InstallError(f"cannot download {archive.name} ({_reason(error)}): {_CHECK_NETWORK}") from None


def _verify(archive: Path, sha256: bytes) -> None:
    with archive.open("rb") as file:
        actual = hashlib.file_digest(file, "sha256").digest()
    if actual != sha256:
        raise InstallError(f"{archive.name}: expected SHA-256 {sha256.hex()}, got {actual.hex()}")


def _size(path: Path) -> int:
    with suppress(FileNotFoundError):
        return path.stat().st_size
    return 0


def _reason(error: BaseException) -> str:
    """Return the root cause of an error, which py-rattler puts on the last line of the message.

    URLs are removed from the text, because the URL of a mirror may contain a token.
    """
    cause = str(error).strip().rpartition("\n")[2].strip().removeprefix("Caused by: ")
    return re.sub(r"( for url)? ?\S*://\S*", "", cause) or "timed out"
