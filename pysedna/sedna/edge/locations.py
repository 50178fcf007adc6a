"""The locations that a local controller can open. Pure.

It ignores a URL that Go's `url.Parse` rejects or that has a scheme other than s3. It panics, again at each start, on
an s3 URL without keys, and on a directory that `stat` fails on for any other reason than that it is missing.
"""

from __future__ import annotations

import re

from informers.redaction import redact_url

_MAX_NAME = 255  # bytes: NAME_MAX of Linux
_MAX_URL = 1024  # bytes: the longest key in S3, and well below PATH_MAX
_UNPARSABLE = re.compile(r"[\x00-\x1f\x7f]|%(?![0-9A-Fa-f]{2})")


def check_location(url: str, credential_name: str | None) -> str | None:
    """Return why a local controller cannot open a URL, or None if it can.

    :param credential_name: the Secret that it would use for this URL.
    """
    shown = f"{redact_url(url)!r:.200}"
    is_s3 = url.lower().startswith("s3://")
    if not is_s3 and not url.startswith("/"):
        return f"a local controller opens only paths of its node and s3 URLs, got {shown}"
    if is_s3 and not credential_name:
        return f"a local controller needs spec.credentialName for {shown}"
    if _UNPARSABLE.search(url):
        return f"a local controller accepts no control characters, and '%' only before two hex digits, got {shown}"
    encoded = url.encode(errors="replace")
    if len(encoded) > _MAX_URL or max(map(len, encoded.split(b"/"))) > _MAX_NAME:
        return f"expected at most {_MAX_URL} bytes, and {_MAX_NAME} between two slashes, got {shown}"
    return None
