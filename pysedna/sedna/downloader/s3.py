"""The source for `s3` URLs and for the entries of index files.

As in Sedna, a key is a *prefix*, which selects all objects whose keys start with it. So `s3://bucket/model.ckpt` also
selects `model.ckpt.index`. An object is stored under its key, without the folder that contains the prefix.
"""

from __future__ import annotations

import asyncio
import os
import posixpath
import ssl
import threading
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import asynccontextmanager, suppress
from functools import partial
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import urlsplit
from urllib.request import getproxies

import botocore.session
from botocore import UNSIGNED
from botocore.config import Config
from botocore.exceptions import ClientError, ParamValidationError

from pysedna.sedna.downloader.archives import is_archive
from pysedna.sedna.downloader.checksums import stated_checksums
from pysedna.sedna.downloader.listing import File, Listing, Origin, checked_path, fingerprint
from pysedna.sedna.downloader.outcome import ChangedError, DownloadError, Failure, UnavailableError, UnreachableError
from pysedna.sedna.downloader.transfer import (
    CONNECT_SECONDS,
    SILENCE_SECONDS,
    STALL_BYTES,
    Part,
    patiently,
    range_start,
    status_error,
)

T = TypeVar("T")
MAX_OBJECTS = 1_000_000
PAGE_SIZE = 1000
_BUCKET_IN_HOST = (".amazonaws.com", ".aliyuncs.com")  # these stores need the name of the bucket in the host name


class S3Source:
    """The objects that an `s3` URL selects, in the store that the environment names.

    :param state: a directory for temporary files.
    :param entries: the entries of an index file. `url` is then the folder to which the entries are relative. As in
        Sedna, an entry that selects no object is only logged.
    """

    def __init__(self, url: str, state: Path, log: Callable[[str], None], entries: Sequence[str] | None = None) -> None:
        self._bucket, _, key = url.partition("://")[2].partition("/")
        self._is_index, self._log = entries is not None, log
        if entries is None:
            self._folder, self._prefixes = _folder_of(key), [key]
        else:
            self._folder = f"{key.rstrip('/')}/".lstrip("/")
            self._prefixes = sorted({self._folder + entry for entry in entries})
        self._endpoint = os.environ.get("S3_ENDPOINT_URL") or None
        keys = [os.environ.get(name, "").strip() for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY")]
        self._client = _new_client(self._endpoint, keys, state)
        self.identity, self.revision = fingerprint(self._endpoint, keys, self._bucket, self._folder, self._prefixes), ""

    def look_up(self) -> Listing:
        """Return the current versions of the selected objects."""
        files, missing = [], set(self._prefixes)
        for prefix, item in self._objects():
            files.append(self._file(prefix, item))
            missing -= {prefix, item["Key"]}
            if len(files) > MAX_OBJECTS:
                raise DownloadError(Failure.INCOMPLETE, f"the URL selects more than {MAX_OBJECTS} objects")
        if missing and not self._is_index:
            raise UnavailableError(Failure.NOT_FOUND, "the bucket has no object with this key or prefix")
        if missing:
            self._log(f"the bucket has no object for {len(missing)} entries of the index, such as {min(missing)!r}")
        return Listing.without_commit(self.identity, files)

    @asynccontextmanager
    async def read(self, listing: Listing, file: File, offset: int) -> AsyncIterator[Part]:
        """Yield the bytes of an object from `offset` on, or from its start."""
        key, version = (file.origin.key, file.origin.version) if file.origin else ("", "")
        if offset and not version:
            raise ChangedError(f"{file.path} cannot be resumed, because the store does not state its version")
        resumed = {"Range": f"bytes={offset}-"} if offset else {}
        answer = await _call(partial(self._client.get_object, Bucket=self._bucket, Key=key, **resumed))
        status, headers = (answer["ResponseMetadata"][name] for name in ("HTTPStatusCode", "HTTPHeaders"))
        if headers.get("etag", "").strip('"') != version:
            answer["Body"].close()
            raise ChangedError(f"{file.path} has changed in the store")

        async def chunks() -> AsyncIterator[bytes]:
            while chunk := await _call(partial(answer["Body"].read, STALL_BYTES)):
                yield chunk

        yield Part(range_start(headers) or 0, chunks(), stated_checksums(status, headers))

    def _objects(self) -> Iterator[tuple[str, Mapping[str, Any]]]:
        """Yield each selected object, together with the shortest prefix that selects the object.

        An index may have many thousands of entries, and the bucket may have millions of other objects. Both the keys
        and the prefixes are sorted. So one page serves all entries in its range, and the next page starts at the next
        entry.
        """
        common = os.path.commonprefix(self._prefixes)  # noqa: RUF071 - a prefix may end in the middle of a name
        waiting, marker = deque(self._prefixes), ""
        while waiting:
            marker = max(marker, waiting[0][:-1] if waiting[0] != common else "")
            page = patiently(partial(self._page, common, marker))
            for item in page.get("Contents", ()):
                key = item["Key"]
                while waiting and waiting[0] < key and not key.startswith(waiting[0]):
                    waiting.popleft()
                if waiting and key.startswith(waiting[0]) and not key.endswith("/"):
                    yield waiting[0], item
            if not page.get("IsTruncated"):
                return
            last = page["Contents"][-1]["Key"] if page.get("Contents") else page.get("NextMarker", "")
            if last <= marker:
                raise UnreachableError("the list of objects does not advance")
            marker = last

    async def _page(self, prefix: str, marker: str) -> Any:
        # Some stores do not implement the second version of this request.
        request = partial(self._client.list_objects, Bucket=self._bucket, Prefix=prefix, MaxKeys=PAGE_SIZE)
        page = await _call(partial(request, Marker=marker) if marker else request)
        if "Name" not in page:  # for example, a captive portal has sent its login page
            raise UnreachableError("the answer does not come from an S3 store")
        return page

    def _file(self, prefix: str, item: Mapping[str, Any]) -> File:
        key, size, version = item["Key"], item["Size"], item.get("ETag", "").strip('"')
        name = fingerprint(self._endpoint, self._bucket, key, version or item["LastModified"].isoformat(), size)
        unpack_into = _folder_of(prefix).removeprefix(self._folder) if is_archive(key) else None
        return File(checked_path(key.removeprefix(self._folder)), size, name, Origin(key, version, True, unpack_into))


def _folder_of(prefix: str) -> str:
    """Return the folder that contains a prefix, with a slash at its end, or "" at the top of the bucket."""
    folder = posixpath.dirname(prefix.rstrip("/"))
    return f"{folder}/" if folder else ""


def _new_client(endpoint: str | None, keys: Sequence[str], state: Path) -> Any:
    """Return a client that reads the proxy variables, and that finds the region of a bucket by itself."""
    try:
        is_virtual = endpoint is None or (urlsplit(endpoint).hostname or "").endswith(_BUCKET_IN_HOST)
        config = Config(
            signature_version="s3v4" if all(keys) else UNSIGNED,
            s3={"addressing_style": "virtual" if is_virtual else "path"},
            connect_timeout=CONNECT_SECONDS,
            read_timeout=SILENCE_SECONDS,
            proxies={} if _is_in_exempt_network(endpoint) else None,
            retries={"total_max_attempts": 1},
        )
        return botocore.session.Session().create_client(
            "s3",
            region_name="us-east-1",
            endpoint_url=endpoint,
            verify=_authorities(state),
            config=config,
            **({"aws_access_key_id": keys[0], "aws_secret_access_key": keys[1]} if all(keys) else {}),
        )
    except ValueError:  # do not report the exception's message, which may quote a password
        raise DownloadError(Failure.INCOMPLETE, "S3_ENDPOINT_URL or a proxy variable is not a valid URL") from None


def _is_in_exempt_network(endpoint: str | None) -> bool:
    """Return whether `NO_PROXY` has a network such as 10.0.0.0/8 with the store's address, which botocore ignores."""
    for entry in getproxies().get("no", "").split(","):
        with suppress(ValueError):
            if ip_address(urlsplit(endpoint or "").hostname or "") in ip_network(entry.strip(), strict=False):
                return True
    return False


def _authorities(state: Path) -> str | None:
    """Return a file with the certificate authorities of the system, which `SSL_CERT_FILE` and `SSL_CERT_DIR` can name.

    botocore would use its own list of authorities, and accepts no directory.
    """
    paths = ssl.get_default_verify_paths()
    files = [Path(paths.cafile)] if paths.cafile else []
    files += Path(paths.capath).glob("*.[0-9]") if paths.capath else ()
    content, bundle = b"\n".join(file.read_bytes() for file in files if file.is_file()), state / "authorities.pem"
    bundle.write_bytes(content)
    return str(bundle) if content else None


async def _call(function: Callable[[], T]) -> T:
    """Call botocore in a thread, and translate its errors.

    A blocked call cannot be interrupted. After a timeout, `asyncio.to_thread` would keep the program from ending, so
    this function uses a daemon thread.
    """
    result: Future[T] = Future()
    result.set_running_or_notify_cancel()

    def run() -> None:
        try:
            result.set_result(function())
        except Exception as error:  # noqa: BLE001 - botocore also lets errors of urllib3 and of its parsers through
            result.set_exception(_translated(error))

    threading.Thread(target=run, name="s3-request", daemon=True).start()
    return await asyncio.wrap_future(result)


def _translated(error: Exception) -> DownloadError:
    if isinstance(error, ClientError):
        status = error.response["ResponseMetadata"]["HTTPStatusCode"]
        detail = f"HTTP status {status} {error.response.get('Error', {}).get('Code', '')}"
        return ChangedError("an object has become shorter") if status == 416 else status_error(status, detail)
    if isinstance(error, ParamValidationError):
        return DownloadError(Failure.NOT_FOUND, "the name of the bucket is invalid")
    # The messages of other errors may quote a key or the password of the proxy. A TLS error needs its explanation.
    return UnreachableError(f"{type(error).__name__} {error if 'SSL' in type(error).__name__ else ''}".strip())
