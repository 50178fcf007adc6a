"""Who may connect as which node."""

import json
import ssl
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
import time_machine
import trustme
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from pysedna.sedna.edge import Rejected
from pysedna.sedna.edge.errors import CannotCheck
from pysedna.sedna.edge.identity import ClientCertificates, Credentials, ServiceAccountTokens, TokenFile

NODE = "authentication.kubernetes.io/node-name"
ACCOUNT = "system:serviceaccount:sedna:lc"


class Authority:
    """An authority in a file, and the identity that trusts it."""

    def __init__(self, folder: Path) -> None:
        self.ca, self.file = trustme.CA(), folder / "ca.pem"
        self.ca.cert_pem.write_to_path(self.file)
        self.identity = ClientCertificates(self.file, self._server_context)

    def _server_context(self) -> ssl.SSLContext:
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        self.ca.issue_cert("127.0.0.1").configure_cert(context)
        return context

    def issue(self, name: str) -> trustme.LeafCert:
        return self.ca.issue_cert("node", common_name=name, not_after=datetime(2999, 1, 1))

    def tunnel(self, certificate: trustme.LeafCert) -> ssl.SSLContext:
        context = ssl.create_default_context(cadata=self.ca.cert_pem.bytes().decode())
        certificate.configure_cert(context)
        return context

    def connect(self, certificate: trustme.LeafCert) -> Credentials:
        """What a client that says it is edge-0 presents after a handshake."""
        up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
        client = self.tunnel(certificate).wrap_bio(down, up, server_hostname="127.0.0.1")
        server = self.identity.context().wrap_bio(up, down, server_side=True)
        for end in (client, server) * 2:
            with suppress(ssl.SSLWantReadError):
                end.do_handshake()
        return Credentials.of("edge-0", server.getpeercert(), server.context)

    def revoke(self, certificate: trustme.LeafCert) -> None:
        start = datetime(2001, 1, 1)
        serial = x509.load_pem_x509_certificate(certificate.cert_chain_pems[0].bytes()).serial_number
        issuer = x509.load_pem_x509_certificate(self.ca.cert_pem.bytes()).subject
        revoked = [x509.RevokedCertificateBuilder(serial, start).build()]
        key: Any = serialization.load_pem_private_key(self.ca.private_key_pem.bytes(), None)
        crl = x509.CertificateRevocationListBuilder(issuer, start, datetime(2999, 1, 1), [], revoked)
        pem = crl.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
        self.file.write_bytes(self.ca.cert_pem.bytes() + pem)


class Reviewer:
    """Answers each TokenReview with the same user."""

    def __init__(self, user: dict[str, Any] | None, error: str = "expired") -> None:
        self._status = {"authenticated": True, "user": user} if user is not None else {"error": error}

    def raw(self, method: str, path: str, *, body: bytes, **options: Any) -> bytes:
        assert (method, path) == ("POST", "/apis/authentication.k8s.io/v1/tokenreviews")
        assert json.loads(body)["spec"] == {"token": "TOKEN"}
        return json.dumps({"status": self._status}).encode()


@pytest.mark.parametrize("name", ["edge-0", "system:node:edge-0"])
def test_a_client_with_the_certificate_of_its_node_is_accepted(name: str, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    authority.identity.check(authority.connect(authority.issue(name)))


def test_a_client_with_another_certificate_or_none_is_rejected(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    for credentials in (Credentials("edge-0"), authority.connect(authority.issue("edge-1"))):
        with pytest.raises(Rejected, match="edge-0: the client's certificate is for"):
            authority.identity.check(credentials)


def test_a_connected_client_is_rejected_when_its_certificate_has_expired(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    connected = authority.connect(authority.issue("edge-0"))
    with time_machine.travel(datetime(2999, 1, 3, tzinfo=UTC)), pytest.raises(Rejected, match="expired on"):
        authority.identity.check(connected)


def test_a_revoked_certificate_loses_its_connection_and_gets_no_other(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    stolen = authority.issue("edge-0")
    connected = authority.connect(stolen)
    authority.revoke(stolen)
    with pytest.raises(Rejected, match="has changed"):
        authority.identity.check(connected)
    with pytest.raises(ssl.SSLError, match="revoked"):
        authority.connect(stolen)
    authority.identity.check(authority.connect(authority.issue("edge-0")))


def test_a_token_is_valid_only_while_it_is_in_the_file(tmp_path: Path) -> None:
    file, credentials = tmp_path / "tokens", Credentials("edge-0", "a")
    file.write_text("edge-0 a\n")
    identity = TokenFile(file)
    identity.check(credentials)
    file.write_text("edge-0 b\n")
    with pytest.raises(Rejected):
        identity.check(credentials)
    file.write_text("edge-0 a\nedge-1\n")
    with pytest.raises(CannotCheck, match="line 2"):
        identity.check(credentials)


def test_a_token_review_that_times_out_does_not_count_as_a_rejection() -> None:
    reviewer: Any = Reviewer(None, "[invalid bearer token, context deadline exceeded]")
    with pytest.raises(CannotCheck):
        ServiceAccountTokens(reviewer, "sedna:lc").check(Credentials.of("edge-0 TOKEN", None))


def test_a_token_that_is_not_text_is_rejected() -> None:
    with pytest.raises(Rejected, match="unprintable"):
        Credentials.of("edge-0 \udcff", None)


def test_a_client_with_a_service_account_token_of_its_node_is_accepted() -> None:
    reviewer: Any = Reviewer({"username": ACCOUNT, "extra": {NODE: ["edge-0"]}})
    ServiceAccountTokens(reviewer, "sedna:lc").check(Credentials.of("edge-0 TOKEN", None))


@pytest.mark.parametrize(
    ("user", "reason"),
    [
        (None, "expired"),
        ({"username": "system:serviceaccount:default:default", "extra": {NODE: ["edge-0"]}}, "not for sedna:lc"),
        ({"username": ACCOUNT, "extra": {NODE: ["edge-1"]}}, "edge-1"),
        ({"username": ACCOUNT}, "None"),
    ],
)
def test_a_client_with_another_token_is_rejected(user: Any, reason: str) -> None:
    reviewer: Any = Reviewer(user)
    with pytest.raises(Rejected, match=reason):
        ServiceAccountTokens(reviewer, "sedna:lc").check(Credentials.of("edge-0 TOKEN", None))
