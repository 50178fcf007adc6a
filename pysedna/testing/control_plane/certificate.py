"""Certificates for the servers of a test."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from informers.support import checked, needs_extra, write_private


@checked
def self_signed(directory: str | Path, *hosts: str) -> tuple[Path, Path]:
    """Create a self-signed certificate that is valid for 30 days, and return the paths of the certificate and its key.

    There is no separate certificate authority: clients use the certificate itself as their CA certificate.

    :param directory: where to write ``tls.crt`` and ``tls.key``
    :param hosts: the DNS names and IP addresses that the certificate is valid for
    :raises OSError: the files cannot be written
    """
    with needs_extra("testing", "creating a certificate"):
        from pysedna.serving.certificates import new_certificate

    certificate, key = new_certificate("test", hosts=hosts, expires=datetime.now(UTC) + timedelta(days=30))
    return write_private(Path(directory, "tls.crt"), certificate), write_private(Path(directory, "tls.key"), key)
