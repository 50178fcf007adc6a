"""A client for a Hugging Face hub. It resolves a revision to a commit, lists the commit's files, and downloads them.

Files are fetched with plain HTTP. That also works for the files that a hub keeps in Xet, its own storage system. A
request for a file resumes after the last byte that has arrived, so no data is lost when a connection drops.

The requests are asynchronous only so that we can use `asyncio.timeout`. That timeout limits the total time of a
request, even if a server sends one byte at a time. See https://huggingface.co/docs/hub/api.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import Annotated, Any, BinaryIO
from urllib.parse import quote

import httpx2
import msgspec
from msgspec import Meta

from pysedna.sedna.hub.files import File
from pysedna.sedna.hub.outcome import COMMIT, TOKEN, DownloadError, Failure

LOOKUP_SECONDS, LOOKUP_ATTEMPTS = 45.0, 3  # the limits for looking up a commit and the list of its files
STALL_SECONDS, STALL_BYTES = 120.0, 1 << 16  # a download fails if fewer than STALL_BYTES arrive within STALL_SECONDS
RETRY_SECONDS = 2.0
_SILENCE = httpx2.Timeout(30.0, connect=10.0)  # seconds until a connection counts as lost
_MAX_PAGE = 1 << 24  # bytes of JSON
_LOG_SECONDS = 5.0


class UnreachableError(DownloadError):
    """The hub has not answered, or something else, such as a proxy, has answered in its place."""

    def __init__(self, detail: str) -> None:
        super().__init__(Failure.INCOMPLETE, f"the hub is unreachable: {detail}")


class _Revision(msgspec.Struct):
    sha: Annotated[str, Meta(pattern=rf"^{COMMIT}\Z")]


class _Lfs(msgspec.Struct):
    oid: str


class _Entry(msgspec.Struct):
    type: str
    path: str
    oid: str
    size: int = 0
    lfs: _Lfs | None = None


class Repository:
    """A model repository on the hub at `endpoint`.

    `token` is empty for anonymous access. `log` is called with messages about the progress and about retries.
    """

    def __init__(self, endpoint: str, name: str, token: str, log: Callable[[str], None]) -> None:
        if not re.fullmatch(r"[!-~]*", token):  # checked here, because the HTTP client's error would quote the token
            raise DownloadError(Failure.REJECTED, f"{TOKEN} contains spaces or other characters that no token has")
        self._endpoint, self._name, self._token, self._log = endpoint.rstrip("/"), name, token, log

    def look_up(self, revision: str) -> tuple[str, list[File]]:
        """Return the commit that a revision points to, and its files. Raises DownloadError or UnreachableError."""
        try:
            return asyncio.run(asyncio.wait_for(self._look_up_patiently(revision), LOOKUP_SECONDS))
        except TimeoutError:
            raise UnreachableError(f"no complete answer within {LOOKUP_SECONDS:g} s") from None

    def fetch(self, commit: str, file: File, target: BinaryIO) -> None:
        """Download the rest of `file`, and append it to the partial copy `target`.

        Raises DownloadError, or OSError if writing fails.
        """
        try:
            asyncio.run(self._fetch(f"{self._endpoint}/{self._name}/resolve/{commit}/{quote(file.path)}", file, target))
        except TimeoutError:
            message = f"{file.path}: fewer than {STALL_BYTES} bytes have arrived in {STALL_SECONDS:g} s"
            raise DownloadError(Failure.INCOMPLETE, message) from None

    async def _look_up_patiently(self, revision: str) -> tuple[str, list[File]]:
        """Look up a revision, and retry if the hub is unreachable.

        If the hub is unreachable, the caller falls back to a cached download, which may have an older commit. A single
        lost connection should not have that effect, so the lookup is tried several times.
        """
        for _ in range(LOOKUP_ATTEMPTS - 1):
            with suppress(UnreachableError):
                return await self._look_up(revision)
            await asyncio.sleep(RETRY_SECONDS)
        return await self._look_up(revision)

    async def _look_up(self, revision: str) -> tuple[str, list[File]]:
        api = f"{self._endpoint}/api/models/{self._name}"
        commit = (await self._page(f"{api}/revision/{quote(revision, safe='')}", _Revision))[0].sha
        entries: list[_Entry] = []
        query = "recursive=true&expand=false"
        while query:
            page, query = await self._page(f"{api}/tree/{commit}?{query}", list[_Entry])
            entries += page
        return commit, [_file(entry) for entry in entries if entry.type == "file"]

    async def _page(self, url: str, type: Any) -> tuple[Any, str]:
        """Return the decoded response, and the query string for the next page.

        Only the query string of the response's `next` link is used. The link might name another host, and the access
        token for the hub must never be sent to another host.
        """
        async with self._get(url, {}) as response:
            body = bytearray()
            async for chunk in response.aiter_bytes():
                body += chunk
                if len(body) > _MAX_PAGE:
                    raise UnreachableError(f"an answer has more than {_MAX_PAGE} bytes")
        try:
            return msgspec.json.decode(body, type=type), response.links.get("next", {}).get("url", "").partition("?")[2]
        except msgspec.DecodeError as error:  # for example, a captive portal has sent its login page
            raise UnreachableError(f"the answer does not come from a hub: {error}") from None

    async def _fetch(self, url: str, file: File, target: BinaryIO) -> None:
        async with asyncio.timeout(STALL_SECONDS) as deadline:
            progress = _Progress(file, deadline, self._log)
            while True:
                try:
                    return await self._append(url, file, target, progress)
                except UnreachableError as error:
                    self._log(f"{file.path}: {error}; trying again from byte {target.tell()}")
                    await asyncio.sleep(RETRY_SECONDS)

    async def _append(self, url: str, file: File, target: BinaryIO, progress: _Progress) -> None:
        headers = {"Accept-Encoding": "identity", **({"Range": f"bytes={target.tell()}-"} if target.tell() else {})}
        async with self._get(url, headers) as response:
            position = _first_byte(response, file, target.tell())
            async for chunk in response.aiter_bytes():
                # A server that ignores the Range header resends bytes that we already have. Skip those bytes.
                target.write(chunk[max(0, target.tell() - position) : file.size - position])
                target.flush()
                position += len(chunk)
                progress.reach(position)
                if position >= file.size:
                    return
        raise UnreachableError("the answer has ended early")

    @asynccontextmanager
    async def _get(self, url: str, headers: dict[str, str]) -> AsyncIterator[httpx2.Response]:
        """Yield a successful response. On a redirect to another host, the HTTP client leaves out the access token."""
        authorization = {"Authorization": f"Bearer {self._token}"} if self._token else {}
        try:
            async with (
                _new_client() as client,
                client.stream("GET", url, headers={**headers, **authorization}) as response,
            ):
                self._check(response)
                yield response
        except httpx2.InvalidURL:  # do not report the exception's message, which may quote a password
            raise UnreachableError("HF_ENDPOINT is not a valid URL") from None
        except httpx2.HTTPError as error:
            raise UnreachableError(f"{type(error).__name__} {error}".strip()) from None

    def _check(self, response: httpx2.Response) -> None:
        code, detail = response.status_code, f"HTTP status {response.status_code}"
        is_of_hub = any(name.startswith("x-error-") for name in response.headers) or not _is_web_page(response)
        # An HTML error page without the hub's `x-error-*` headers was sent by another server, such as a gateway.
        if code >= 500 or code in (407, 408, 429) or (code >= 400 and not is_of_hub):
            raise UnreachableError(detail)
        # If a request has no token, the hub answers 401 both for a private model and for a nonexistent model.
        if response.headers.get("X-Error-Code") == "GatedRepo" or (self._token and code in (401, 403)):
            raise DownloadError(Failure.REJECTED, f"the hub denies access to {self._name}: {detail}")
        if code in (401, 403, 404):
            raise DownloadError(Failure.NOT_FOUND, f"the hub has no public {self._name} with this revision: {detail}")
        if code not in (200, 206):
            raise DownloadError(Failure.INCOMPLETE, f"unexpected answer for {self._name}: {detail}")


class _Progress:
    """Extends the deadline for downloading a file while bytes keep arriving, and logs the progress."""

    def __init__(self, file: File, deadline: asyncio.Timeout, log: Callable[[str], None]) -> None:
        self._file, self._deadline, self._log = file, deadline, log
        self._mark, self._logged = 0, time.monotonic()

    def reach(self, position: int) -> None:
        if position < self._mark + STALL_BYTES:
            return
        self._mark = position
        self._deadline.reschedule(asyncio.get_running_loop().time() + STALL_SECONDS)
        if time.monotonic() >= self._logged + _LOG_SECONDS:
            self._logged = time.monotonic()
            self._log(f"{self._file.path}: {position / 1e6:.0f} of {self._file.size / 1e6:.0f} MB")


def _new_client() -> httpx2.AsyncClient:
    try:
        return httpx2.AsyncClient(timeout=_SILENCE, follow_redirects=True)
    except (httpx2.InvalidURL, ValueError, ImportError):  # hide the exception, which may quote the proxy's password
        raise UnreachableError("a proxy variable is not a valid http:// or https:// URL") from None


def _is_web_page(response: httpx2.Response) -> bool:
    return response.headers.get("Content-Type", "").startswith("text/html")


def _file(entry: _Entry) -> File:
    digest = entry.lfs.oid if entry.lfs else entry.oid
    if set(digest) == {"*"}:
        raise DownloadError(Failure.REJECTED, "the model is gated: the hub hides the hashes of its files")
    try:
        return msgspec.convert({"path": entry.path, "size": entry.size, "digest": digest}, File)
    except msgspec.ValidationError:
        raise DownloadError(
            Failure.INCOMPLETE, f"the hub lists an invalid path, size or hash: {entry.path!r}"
        ) from None


def _first_byte(response: httpx2.Response, file: File, present: int) -> int:
    """Return the offset in the file at which the body of a response starts.

    :param present: the number of bytes that have been downloaded already.
    :raises UnreachableError: the body is not part of the file, or would leave a gap after the downloaded bytes.
    """
    part = re.match(r"bytes (\d{1,20})-", response.headers.get("Content-Range", ""))
    if part and int(part[1]) <= present:
        return int(part[1])
    length = None if "Content-Encoding" in response.headers else response.headers.get("Content-Length")
    is_whole = length == str(file.size) or (
        length is None and (file.path.endswith(".html") or not _is_web_page(response))
    )
    if response.status_code == 200 and is_whole:
        return 0
    raise UnreachableError("the answer is not the requested part of the file")
