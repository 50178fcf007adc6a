"""Finds the private certificate authority that all sources trust, and explains why a TLS connection has failed."""

import os
import ssl
from pathlib import Path

from pysedna.sedna.downloader.outcome import DownloadError, Failure, UnavailableError, UnreachableError
from pysedna.sedna.downloader.settings import AUTHORITY, AUTHORITY_KEY


class NoTlsError(UnavailableError):
    """The server speaks plain HTTP."""


def private_authority() -> Path | None:
    """Return the file with the key `ca.crt` of the download's Secret, or None if that key is missing or empty."""
    file = Path(os.environ.get(AUTHORITY, ""))
    if not file.is_file() or not file.stat().st_size:
        return None
    try:
        ssl.create_default_context(cafile=file)
    except ssl.SSLError:
        raise DownloadError(Failure.TLS, f"{AUTHORITY_KEY} of the Secret is not a certificate in PEM format") from None
    return file


def connection_error(detail: str) -> UnavailableError:
    """Return the error for a request that got no answer. `detail` is the message of the HTTP client."""
    if "CERTIFICATE_VERIFY_FAILED" in detail:
        advice = f"put a private certificate authority into the key {AUTHORITY_KEY} of the Secret in credentialName"
        return UnavailableError(Failure.TLS, f"the server's certificate is not trusted ({detail}); {advice}")
    if "WRONG_VERSION_NUMBER" in detail:
        return NoTlsError(Failure.TLS, "the server answers without TLS, but this URL requires HTTPS")
    return UnreachableError(detail)
