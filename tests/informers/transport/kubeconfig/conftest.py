"""Certificates of many shapes, and a peer that is API server, proxy and OIDC issuer and records what reaches it."""

import base64
import json
import select
import socket
import socketserver
import ssl
import threading
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from http.client import parse_headers
from ipaddress import ip_address
from urllib.parse import parse_qs, unquote, urlsplit

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

ADDRESSES = [x509.IPAddress(ip_address(address)) for address in ("127.0.0.1", "0.0.0.0", "fd00::1")]
NAMES = x509.SubjectAlternativeName([*ADDRESSES, x509.DNSName("*.corp.invalid"), x509.DNSName("localhost")])
CA = x509.BasicConstraints(ca=True, path_length=None)
SIGNS_CERTIFICATES = x509.KeyUsage(*[False] * 5, True, *[False] * 3)
SIGNS_DATA = x509.KeyUsage(True, *[False] * 8)


@pytest.fixture(scope="session")
def pki(tmp_path_factory):
    """A folder with NAME.crt and NAME.key. None has key identifiers, like the certificates of older EKS clusters."""
    folder, keys = tmp_path_factory.mktemp("pki"), {}

    def issue(name, issuer, *extensions, key=None, days=1, chain=()):
        key = keys[name] = key or ec.generate_private_key(ec.SECP256R1())
        names = [x509.Name.from_rfc4514_string(f"CN={each.removesuffix('-2')}") for each in (issuer, name)]
        validity = [datetime.now(UTC) + timedelta(days=offset) for offset in (-2, days)]
        builder = x509.CertificateBuilder(*names, key.public_key(), len(keys), *validity)
        for extension in extensions:
            builder = builder.add_extension(extension, critical=False)
        pem = builder.sign(keys[issuer], SHA256()).public_bytes(Encoding.PEM)
        (folder / f"{name}.crt").write_bytes(pem + b"".join((folder / f"{link}.crt").read_bytes() for link in chain))
        (folder / f"{name}.key").write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))

    issue("root", "root", CA, SIGNS_CERTIFICATES)
    issue("root-2", "root-2", CA, SIGNS_CERTIFICATES)  # the same name, and another key
    issue("intermediate", "root", CA, SIGNS_CERTIFICATES)
    issue("no-usage", "no-usage", CA)
    issue("wrong-usage", "wrong-usage", CA, SIGNS_DATA)
    issue("rsa1024", "rsa1024", CA, key=rsa.generate_private_key(65537, 1024))
    issue("expired-root", "expired-root", CA, days=-1)
    issue("constrained", "constrained", CA, x509.NameConstraints([x509.DNSName("other.invalid")], None))
    issue("alice", "root")
    for authority in list(keys):
        issue(f"under-{authority}", authority, NAMES)
    issue("chain", "intermediate", NAMES, chain=["intermediate"])
    issue("untidy-chain", "intermediate", NAMES, chain=["root", "expired-root", "intermediate"])
    issue("forged-chain", "alice", NAMES, chain=["alice"])
    issue("self-signed", "self-signed", NAMES, SIGNS_DATA)
    issue("self-signed-2", "self-signed-2", NAMES, SIGNS_DATA)
    issue("self-signed-ca", "self-signed-ca", NAMES, CA)
    issue("ed25519", "root", NAMES, key=ed25519.Ed25519PrivateKey.generate())
    issue("expired", "root", NAMES, days=-1)
    issue("for-clients", "root", NAMES, x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.CLIENT_AUTH]))
    issue("for-anything", "root", NAMES, x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE]))
    issue("for-certificates", "root", NAMES, SIGNS_CERTIFICATES)
    issue("localhost", "root")
    return folder


class Peer(socketserver.ThreadingTCPServer):
    """Speaks HTTP and SOCKS5 on one port, with or without TLS. Its tunnels all lead back to itself."""

    daemon_threads = True

    def __init__(self, pki, certificate):
        super().__init__(("127.0.0.1", 0), Handler)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(pki / f"{certificate}.crt", pki / f"{certificate}.key")
        self.tls.load_verify_locations(pki / "root.crt")
        self.tls.verify_mode = ssl.CERT_OPTIONAL
        self.port = self.server_address[1]
        self.seen = {}


class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        with suppress(OSError, ValueError):  # the client refuses the certificate, or goes away
            first = self.request.recv(1, socket.MSG_PEEK)
            self.secure = first == b"\x16"
            if self.secure:
                self.request = self.server.tls.wrap_socket(self.request, server_side=True)
            with self.request, self.request.makefile("rb") as self.reader:
                self.socks() if first == b"\5" else self.http()

    def read_counted(self):
        return self.reader.read(ord(self.reader.read(1)))

    def socks(self):
        self.server.seen["proxy"] = "socks5"
        self.reader.read(1)
        if 2 in self.read_counted():
            self.request.sendall(b"\5\2")
            self.reader.read(1)
            self.server.seen["login"] = (self.read_counted() + b":" + self.read_counted()).decode()
            self.request.sendall(b"\1\0")
        else:
            self.request.sendall(b"\5\0")
        self.reader.read1()
        self.tunnel(b"\5\0\0\1" + bytes(6))

    def http(self):
        method, target, _ = self.reader.readline().decode().split()
        headers, path = parse_headers(self.reader), urlsplit(target).path
        if not target.startswith("/"):
            self.server.seen["proxy"] = "https" if self.secure else "http"
        if login := headers["Proxy-Authorization"]:
            self.server.seen["login"] = base64.b64decode(login.split()[1]).decode()
        if method == "CONNECT":
            self.tunnel(b"HTTP/1.1 200 OK\r\n\r\n")
        elif path == "/.well-known/openid-configuration":
            self.answer({"token_endpoint": f"https://127.0.0.1:{self.server.port}/token"})
        elif path == "/token":  # the new ID token is the refresh token
            form = parse_qs(self.reader.read(int(headers["Content-Length"])).decode())
            known = headers["Authorization"] == "Basic dTpw" or form.get("client_id") == ["public"]
            self.answer({"access_token": "a", "id_token": form["refresh_token"][0]}, 200 if known else 401)
        else:
            self.record(path, headers)
            self.answer({"major": "1", "minor": "34", "gitVersion": "v1.34.0"})

    def record(self, path, headers):
        seen = self.server.seen
        seen |= {"path": path, "tls": self.secure, "gzip": headers["Accept-Encoding"] == "gzip"}
        seen["auth"] = headers["Authorization"]
        if self.secure and (certificate := self.request.getpeercert()):
            seen["client"] = certificate["subject"][0][0][1]
        for name, value in headers.items():
            if name.startswith("Impersonate-"):
                attribute = unquote(name.removeprefix("Impersonate-").lower())
                seen.setdefault("acts_as", {}).setdefault(attribute, []).append(value.encode("latin-1").decode())

    def answer(self, document, status=200):
        body = json.dumps(document)
        headers = f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\nConnection: close"
        self.request.sendall(f"HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}".encode())

    def tunnel(self, greeting):
        near = self.request
        with socket.create_connection(self.server.server_address) as far:
            near.sendall(greeting)
            while data := (ready := select.select([near, far], [], [])[0][0]).recv(1 << 16):
                (far if ready is near else near).sendall(data)


@pytest.fixture
def peer(pki, case):
    with Peer(pki, case.certificate) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.002,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()
