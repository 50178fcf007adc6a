"""The program of the init container: fills a directory of the pod with the verified files of a model."""

from __future__ import annotations

import argparse
import errno
import os
import shutil
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import BinaryIO

from informers.support import redact_url
from pysedna.sedna.hub.cache import Cache, digest, read_listing, size_of, write_listing
from pysedna.sedna.hub.client import Repository, UnreachableError
from pysedna.sedna.hub.files import File, Listing, select
from pysedna.sedna.hub.outcome import TOKEN, DownloadError, Failure, Report
from pysedna.sedna.hub.url import URL_SYNTAX, ModelUrl, parse

_PUBLIC_HUB = "https://huggingface.co"
_EVICTION_THRESHOLD = 0.1  # by default, a kubelet evicts pods when less than this fraction of its disk is available


def main(arguments: Sequence[str]) -> int:
    """Run the program with the arguments of its command line, and return the exit code."""
    parser = argparse.ArgumentParser("python -m pysedna.sedna.hub", description="Download a model from a hub.")
    parser.add_argument("url", help=URL_SYNTAX)
    parser.add_argument("cache", type=Path, help="keeps the files for the next pod")
    parser.add_argument("directory", type=Path, help="is replaced by a directory with the files")
    parser.add_argument("--format", default="", help="chooses the files, unless the URL names them")
    parser.add_argument("--worker", help="the cache keeps one revision for each worker; by default, for each URL")
    parser.add_argument("--report", type=Path, help="the file for the termination message")
    given = parser.parse_args(arguments)
    if (url := parse(given.url)) is None:
        parser.error(f"expected {URL_SYNTAX}, got {redact_url(given.url)!r}")
    # The manager copies these two variables from the worker's container. This init container has another image and
    # other mounts, so the paths in the variables might not exist here. Unset a variable whose path does not exist.
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        if not Path(os.environ.get(name, "")).exists():
            del os.environ[name]
    try:
        given.directory.parent.mkdir(parents=True, exist_ok=True)
        cache = _open_cache(given.cache, given.directory, given.worker or given.url)
        report = download(url, given.format, cache, given.directory)
        if given.report:
            given.report.write_text(str(report))
    except DownloadError as error:
        _log(f"cannot download {given.url}: {error}")
        return error.failure
    except OSError as error:
        _log(f"cannot store {given.url}: {error}")
        return Failure.NO_SPACE if error.errno in (errno.ENOSPC, errno.EDQUOT) else Failure.INCOMPLETE
    _log(f"{given.url} is ready, at {report}")
    return 0


def download(url: ModelUrl, format: str, cache: Cache, directory: Path) -> Report:
    """Fill `directory` with the files of a model. Raises DownloadError or OSError."""
    endpoint = os.environ.get("HF_ENDPOINT") or _PUBLIC_HUB
    repository = Repository(endpoint, url.repository, _token(), _log)
    source = digest(repr((endpoint, url.repository, url.patterns or format.lower())))
    # `directory` may already hold a complete download, because a kubelet runs a pod's init containers again after the
    # node has rebooted. Keep that download, so that the pod's model does not change if the branch on the hub has moved.
    own = read_listing(_record_of(directory))
    if own is not None and own.answers(source, url.revision) and all(_is_intact(directory, file) for file in own.files):
        return Report(own.commit)
    try:
        commit, files = repository.look_up(url.revision)
    except UnreachableError as error:
        _log(f"{error}; looking for an earlier download")
        return _use_earlier_download(source, url.revision, cache, directory)
    listing = Listing(source, url.revision, commit, tuple(select(files, url.patterns, format)))
    _install(listing, cache, directory, partial(repository.fetch, commit))
    return Report(commit)


def _use_earlier_download(source: str, revision: str, cache: Cache, directory: Path) -> Report:
    """Fill `directory` from the newest complete download of `revision` in the cache, without asking the hub."""

    def fail(file: File, target: BinaryIO) -> None:
        raise DownloadError(Failure.INCOMPLETE, f"{file.path} is damaged")

    for listing in cache.complete_listings():
        if listing.answers(source, revision):
            try:
                _install(listing, cache, directory, fail)
                return Report(listing.commit, is_offline=True)
            except DownloadError as error:
                _log(f"cannot use the earlier download of commit {listing.commit}: {error}")
    raise DownloadError(Failure.INCOMPLETE, "the hub is unreachable, and the node has no usable copy")


def _install(listing: Listing, cache: Cache, directory: Path, fetch: Callable[[File, BinaryIO], None]) -> None:
    record = _record_of(directory)
    with cache.lease(listing):
        can_link = _can_link(cache.lock_file, directory)
        if needed := _lacking_bytes(listing, cache, None if can_link else directory):
            cache.make_room(needed)
        if needed := _lacking_bytes(listing, cache, None if can_link else directory):
            raise DownloadError(Failure.NO_SPACE, f"the disk needs {needed / 1e6:.1f} MB more free space")
        blobs = {file.path: cache.provide(file, fetch) for file in listing.files}
        record.unlink(missing_ok=True)
        shutil.rmtree(directory, ignore_errors=True)
        for path, blob in blobs.items():
            (directory / path).parent.mkdir(parents=True, exist_ok=True)
            (os.link if can_link else shutil.copyfile)(blob, directory / path)
        write_listing(record, listing)


def _lacking_bytes(listing: Listing, cache: Cache, copy: Path | None) -> int:
    """Return how many more bytes of free disk space the download needs.

    By default, the kubelet evicts pods when less than 10% of the disk is free. It might even evict the worker that is
    serving the previous model. So the download must leave 10% of the disk free. If less than 10% is free before the
    download, we assume that the kubelet is configured with a different threshold, and allow the use of all free space.

    :param copy: the directory into which the files are copied for the pod, or None if they are hard-linked.
    """
    writes = [(cache.directory, cache.expected_bytes())]
    if copy is not None:
        writes.append((copy.parent, sum(max(0, file.size - size_of(copy / file.path)) for file in listing.files)))
    lacking = 0
    for place, _ in writes:
        needed = sum(size for other, size in writes if other.stat().st_dev == place.stat().st_dev)
        disk = shutil.disk_usage(place)
        reserve = int(disk.total * _EVICTION_THRESHOLD)
        lacking = max(lacking, needed - (disk.free - reserve if disk.free >= reserve else disk.free))
    return lacking


def _open_cache(shared: Path, directory: Path, worker: str) -> Cache:
    try:
        return Cache(shared, worker)
    except OSError as error:
        _log(f"user {os.geteuid()} cannot write to the cache ({error.strerror}); downloading for this pod only")
        return Cache(directory.with_name(f"{directory.name}.cache"), worker)


def _can_link(file: Path, directory: Path) -> bool:
    """Return whether a hard link to `file` can be created beside `directory`. Hard links cannot cross volumes."""
    probe = directory.with_name(f"{directory.name}.probe")
    probe.unlink(missing_ok=True)
    try:
        os.link(file, probe)
    except OSError:
        return False
    probe.unlink()
    return True


def _record_of(directory: Path) -> Path:
    """Return the path of the file that lists the contents of `directory`.

    That file exists only if the download into `directory` is complete.
    """
    return directory.with_name(f"{directory.name}.json")


def _is_intact(directory: Path, file: File) -> bool:
    try:
        with (directory / file.path).open("rb") as content:
            return file.matches(content)
    except OSError:
        return False


def _token() -> str:
    return os.environ.get(TOKEN, "").strip()


def _log(line: str) -> None:
    """Print a log line with the hub's access token redacted, because a server's answer might quote the token."""
    print(line.replace(_token(), "[redacted]") if _token() else line, flush=True)
