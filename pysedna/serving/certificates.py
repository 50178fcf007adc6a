"""Creates self-signed certificates in PEM format. Needs the package cryptography."""

import ipaddress
from collections.abc import Sequence
from datetime import UTC, datetime

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

_NEVER = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)
"""The expiry of a certificate that does not expire (RFC 5280, 4.1.2.5)."""


def new_certificate(name: str, *, hosts: Sequence[str] = (), expires: datetime = _NEVER) -> tuple[bytes, bytes]:
    """Return a self-signed certificate and its P-256 key.

    The validity begins in 1970, so that a client whose clock is behind also accepts the certificate.

    :param name: the common name
    :param hosts: DNS names and IP addresses. With them, a client can use the certificate as its certificate authority
    """
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    builder = x509.CertificateBuilder(
        issuer_name=subject,
        subject_name=subject,
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=datetime(1970, 1, 1, tzinfo=UTC),
        not_valid_after=expires,
    )
    if hosts:
        builder = (
            builder.add_extension(x509.SubjectAlternativeName(map(_general_name, hosts)), critical=False)
            .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key()), critical=False)
        )
    certificate = builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM)
    return certificate, key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)
