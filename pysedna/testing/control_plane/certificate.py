"""Certificates for the servers of a test."""

import ipaddress
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

from informers.support import checked, trusted_path, write_private
from pysedna.testing.control_plane.binaries import find_openssl
from pysedna.testing.control_plane.settings import Settings

# The openssl in the cache has no configuration file of its own.
_CONFIG = """\
[req]
prompt = no
distinguished_name = subject
x509_extensions = extensions
[subject]
CN = test
[extensions]
basicConstraints = critical, CA:true
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid:always
subjectAltName = {names}
"""


@checked
def self_signed(directory: str | Path, *hosts: str, settings: Settings | None = None) -> tuple[Path, Path]:
    """Create a self-signed certificate that is valid for 30 days, and return the paths of the certificate and its key.

    There is no separate certificate authority: clients use the certificate itself as their CA certificate.

    :param directory: where to write ``tls.crt`` and ``tls.key``
    :param hosts: the DNS names and IP addresses that the certificate is valid for
    :param settings: the cache in which `install_binaries` has put ``openssl``, if the PATH lacks that program
    :raises OSError: ``openssl`` is missing, or the files cannot be written
    """
    names = ",".join(f"{'IP' if _is_address(host) else 'DNS'}:{host}" for host in hosts)
    certificate, key = trusted_path(Path(directory, "tls.crt")), write_private(Path(directory, "tls.key"), "")
    command = [find_openssl(settings), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    files = ["-keyout", str(key), "-out", str(certificate)]
    with TemporaryDirectory() as folder:
        (config := Path(folder, "openssl.cnf")).write_text(_CONFIG.format(names=names))
        subprocess.run([*command, "-config", str(config), *files], check=True, capture_output=True)
    return certificate, key


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
