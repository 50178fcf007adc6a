"""Finds the checksums of a whole file in the headers of a response, and checks a file against them.

These checksums count: `Repr-Digest`, `Content-MD5`, a SHA-256, SHA-1 or CRC32 checksum of S3, and the ETag of an
unencrypted S3 object that was uploaded in one part. After an upload in parts, a checksum of S3 counts only if the store
marks it as `FULL_OBJECT`.
"""

import base64
import hashlib
import re
import zlib
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import BinaryIO

from pysedna.sedna.downloader.listing import Hash, hash_content


class _Crc32:
    def __init__(self) -> None:
        self._value = 0

    def update(self, data: bytes, /) -> None:
        self._value = zlib.crc32(data, self._value)

    def hexdigest(self) -> str:
        return f"{self._value:08x}"


_ALGORITHMS: Mapping[str, Callable[[], Hash]] = {
    "sha256": hashlib.sha256,
    "sha1": hashlib.sha1,
    "md5": lambda: hashlib.md5(usedforsecurity=False),
    "crc32": _Crc32,
}


def stated_checksums(status: int, headers: Mapping[str, str], *, is_s3: bool = False) -> dict[str, str]:
    """Return the checksums that a response states for the whole file, in hexadecimal and keyed by algorithm.

    :param headers: must find a header by its name in lower case.
    :param is_s3: the server is known to be an S3 store. Not every store shows that in its headers.
    """
    encoded = {}
    if status == 200:  # in a partial response, these headers may describe only that part
        encoded["md5"] = headers.get("content-md5", "")
        # After an upload in parts, the ETag ends with "-PARTS". A checksum is then computed from the checksums of the
        # parts unless the store says otherwise. Garage does not mark such a checksum as COMPOSITE.
        has_parts = re.search(r'-\d+"?$', headers.get("etag", ""))
        if headers.get("x-amz-checksum-type", "COMPOSITE" if has_parts else "FULL_OBJECT") == "FULL_OBJECT":
            encoded |= {name: headers.get(f"x-amz-checksum-{name}", "") for name in ("sha256", "sha1", "crc32")}
    if digest := re.search(r"\bsha-256=:([^:]+):", headers.get("repr-digest", "")):
        encoded["sha256"] = digest[1]
    found = {}
    for name, value in encoded.items():
        with suppress(ValueError):  # for example, older stores append "-PARTS" to a composite checksum
            if len(checksum := base64.b64decode(value, validate=True).hex()) == len(_ALGORITHMS[name]().hexdigest()):
                found[name] = checksum
    # The ETag of a web server may look like an MD5 without being one. The ETag of an S3 store is the MD5 of the object,
    # unless the object was uploaded in parts (the ETag then ends with "-PARTS") or is encrypted.
    needs_etag = "x-amz-request-id" in headers or (is_s3 and not found)
    is_plain_object = needs_etag and not any("encryption" in name for name in headers)
    if is_plain_object and (etag := re.fullmatch(r'"([0-9a-f]{32})"', headers.get("etag", ""))):
        found["md5"] = etag[1]
    return found


def has_checksums(content: BinaryIO, checksums: Mapping[str, str]) -> bool:
    """Return whether an open file has all the checksums that `stated_checksums` has returned."""
    return hash_content(content, [_ALGORITHMS[name]() for name in checksums]) == list(checksums.values())
