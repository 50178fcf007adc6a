"""Certificates for the servers of a test."""

from __future__ import annotations

import ipaddress
import subprocess
from pathlib import Path

from informers.support import checked, trusted_path, write_private


@checked
def self_signed(directory: str | Path, *hosts: str) -> tuple[Path, Path]:
    """Create a self-signed certificate that is valid for 30 days, and return the paths of the certificate and its key.

    There is no separate certificate authority: clients use the certificate itself as their CA certificate.

    :param directory: where to write ``tls.crt`` and ``tls.key``
    :param hosts: the DNS names and IP addresses that the certificate is valid for
    :raises OSError: the program ``openssl`` is missing, or the files cannot be written
    """
    names = ",".join(f"{'IP' if _is_address(host) else 'DNS'}:{host}" for host in hosts)
    certificate, key = trusted_path(Path(directory, "tls.crt")), write_private(Path(directory, "tls.key"), "")
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    files = ["-keyout", str(key), "-out", str(certificate)]
    subject = ["-subj", "/CN=test", "-addext", f"subjectAltName={names}"]
    subprocess.run([*command, *subject, *files], check=True, capture_output=True)
    return certificate, key


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
