"""Downloads etcd, kube-apiserver, kube-controller-manager and kubectl into the user's cache directory.

etcd and the pinned version of Kubernetes come from conda-forge. These programs need no other packages, so no conda
environment is created: each package is downloaded, verified and unpacked, and only its programs are kept. Any other
version comes from Kubernetes' own download site. A directory of the cache is put in place with a single rename, so it
is either complete or absent.
"""

import asyncio
import hashlib
import platform
import re
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from informers.support import checked, make_trusted_directory, needs_extra
from pysedna.testing.control_plane.binaries import (
    ETCD_VERSION,
    KUBERNETES_VERSION,
    cache_directory,
    installed,
    is_program,
    parse_version,
)
from pysedna.testing.control_plane.errors import InstallError, SettingError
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

DOWNLOAD_SITE = "https://dl.k8s.io"

_MAX_PROGRAM_BYTES, _MAX_TEXT_BYTES = 2**30, 2**10
_INDEX_SECONDS = 180
_STALL_SECONDS = 60
_PROGRESS_SECONDS = 0.1
_USE_OTHER_PROGRAMS = f"set {ASSETS} to a directory with the programs"
_CHECK_NETWORK = f"check the network connection and HTTPS_PROXY, or {_USE_OTHER_PROGRAMS}"


@checked
def install_binaries(
    settings: Settings | None = None,
    *,
    version: str | None = None,
    mirror: str = DOWNLOAD_SITE,
    channel: str = "conda-forge",
    progress: Progress = lambda done, total: None,
) -> Path:
    """Install etcd, kube-apiserver, kube-controller-manager and kubectl into the cache, and return their directory.

    If the programs are already in the cache, the network is not used. If several calls run concurrently, one call
    installs the programs and the others wait for it.

    By default, Kubernetes 1.34.3 and etcd 3.4.16 come from conda-forge. That etcd is too old for streaming lists. On
    x86-64, the checksums ship with pysedna. On Arm, which is untested, they come from conda-forge's index. With
    `version`, the programs of Kubernetes are checked against the SHA-256 sums of `mirror`.

    :param settings: the location of the cache; by default it is read from the environment variables
    :param version: a version to download from Kubernetes' own site, such as "1.37.2". "1.37" means the newest installed
        release of 1.37, or else the newest published one. By default, a pinned version comes from `channel`
    :param mirror: the URL of the site for `version`, which has the folder ``release``
    :param channel: the name or URL of conda-forge or a mirror. etcd always comes from there
    :param progress: a function that is called with the number of bytes downloaded so far and the total number of bytes.
        With `version`, the total is unknown and given as 0
    :raises SettingError: the version or the mirror is invalid
    :raises InstallError: the extra ``kube`` is missing, a server is unreachable or lacks a program for this platform,
        or a checksum does not match
    :raises OSError: the cache cannot be written
    """
    settings = settings or Settings.from_environment()
    if version is None:
        return install_packages(PACKAGES, cache_directory(settings), channel=channel, progress=progress)
    version = parse_version(version)
    if not mirror.startswith(("https://", "http://")):
        raise SettingError(f"expected the URL of a mirror, such as {DOWNLOAD_SITE}")
    with _staging_directory(settings.cache) as staging:
        if (directory := installed(settings, version)) is None or not _is_complete(PACKAGES, directory):
            release = asyncio.run(_install_release(version, mirror, channel, staging, progress))
            _put_in_place(staging, directory := cache_directory(settings, release))
    return directory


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
                _put_in_place(staging, directory)
    return directory


def _put_in_place(staging: Path, directory: Path) -> None:
    shutil.rmtree(directory, ignore_errors=True)
    (staging / "bin").rename(directory)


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


async def _install_release(version: str, mirror: str, channel: str, staging: Path, progress: Progress) -> str:
    """Download a Kubernetes release from `mirror`, and the pinned etcd from `channel`.

    :return: the full version of the release, such as 1.37.2 if `version` is 1.37
    """
    etcd, *others = PACKAGES
    site, paths = f"{mirror.rstrip('/')}/release", [staging / "bin" / name for each in others for name in each.programs]
    if version.count(".") == 1:
        version = parse_version(await _first_word(f"{site}/stable-{version}.txt", staging))
    architecture = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())

    def report() -> None:
        progress(sum(map(_size, paths)), 0)

    for path in paths:
        url = f"{site}/v{version}/bin/linux/{architecture}/{path.name}"
        sha256 = await _first_word(f"{url}.sha256", staging)
        await _download(url, path, _MAX_PROGRAM_BYTES, report)
        _verify(path, sha256)
        path.chmod(0o755)
    await _install([etcd], channel, staging, lambda done, total: progress(sum(map(_size, paths)) + done, 0))
    return version


async def _first_word(url: str, staging: Path) -> str:
    file = staging / url.rpartition("/")[2]
    await _download(url, file, _MAX_TEXT_BYTES, lambda: None)
    return next(iter(file.read_text("ascii", "replace").split()), "")


async def _install(packages: Sequence[Package], channel: str, staging: Path, progress: Progress) -> None:
    with needs_extra("kube", "installing the control plane"):
        from rattler.package_streaming import extract

    records = await _find_builds(packages, channel, staging / "index")
    archives = [staging / Path(record.file_name).name for record in records]
    total = sum(record.size or 0 for record in records)
    for package, record, archive in zip(packages, records, archives, strict=True):
        limit = record.size or _MAX_PROGRAM_BYTES
        await _download(record.url, archive, limit, lambda: progress(sum(map(_size, archives)), total))
        _verify(archive, (record.sha256 or b"").hex())
        extract(archive, staging / package.name)
        for program in package.programs:
            (staging / package.name / "bin" / program).rename(staging / "bin" / program).chmod(0o755)
        shutil.rmtree(staging / package.name)


async def _find_builds(packages: Sequence[Package], channel: str, index_cache: Path) -> list[RepoDataRecord]:
    """Look up the build of each package for this platform."""
    from rattler import Gateway, Subdir

    subdir = Subdir.current()
    specs = [f"{package.name} =={package.version}" for package in packages]
    try:
        async with asyncio.timeout(_INDEX_SECONDS):
            found = await Gateway(cache_dir=index_cache).query([channel], [subdir], specs, recursive=False)
    except Exception as error:  # noqa: BLE001 - the exceptions of py-rattler have no common base
        raise InstallError(f"cannot read the conda channel ({_reason(error)}): {_CHECK_NETWORK}") from None
    records = [record for source in found for record in source]
    return [_select_build(package, records, str(subdir)) for package in packages]


def _select_build(package: Package, records: list[RepoDataRecord], subdir: str) -> RepoDataRecord:
    pinned = package.sha256.get(subdir)
    builds = [
        record
        for record in records
        if record.name.normalized == package.name and record.sha256 and pinned in (None, record.sha256.hex())
    ]
    if not builds:
        description = f"{package.name} {package.version} for {subdir}" + (f" with SHA-256 {pinned}" if pinned else "")
        raise InstallError(f"the conda channel has no {description}: {_USE_OTHER_PROGRAMS}")
    return max(builds, key=lambda record: record.build_number)


async def _download(url: str, file: Path, limit: int, report: Callable[[], None]) -> None:
    """Download `url` to `file`.

    The download may take any time. It fails if data stops arriving, or if the file grows beyond `limit` bytes.
    """
    with needs_extra("kube", "installing the control plane"):
        from rattler import Client
        from rattler.package_streaming import download_to_path

    download = asyncio.create_task(download_to_path(Client.default_client(), url, file))
    size, last_growth = 0, time.monotonic()
    while not download.done():  # if this loop raises an exception, asyncio.run cancels the download task
        await asyncio.wait([download], timeout=_PROGRESS_SECONDS)
        if _size(file) > size:
            size, last_growth = _size(file), time.monotonic()
            report()
        if size > limit:
            raise InstallError(f"{file.name}: expected {limit} bytes at most, got more")
        if time.monotonic() - last_growth > _STALL_SECONDS:
            raise InstallError(f"cannot download {file.name} (no data for {_STALL_SECONDS} s): {_CHECK_NETWORK}")
    if error := download.exception():
        reason = _reason(error)
        advice = (
            "check that this version exists, and that the mirror's URL is right" if "404" in reason else _CHECK_NETWORK
        )
        raise InstallError(f"cannot download {file.name} ({reason}): {advice}") from None


def _verify(file: Path, sha256: str) -> None:
    with file.open("rb") as stream:
        actual = hashlib.file_digest(stream, "sha256").hexdigest()
    if actual != sha256:
        raise InstallError(f"{file.name}: expected SHA-256 {sha256}, got {actual}: try again, or use another mirror")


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
