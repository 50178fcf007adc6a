"""Servers with a private certificate authority, and servers without TLS."""

import socket
import ssl
from pathlib import Path

import pytest
import trustme

from pysedna.sedna.downloader import AUTHORITY, Failure
from tests.sedna.downloader.registry import LAYER, Registry
from tests.sedna.downloader.site import LARGE, WebServer, serving, tar


def with_tls(server, authority: trustme.CA):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    return serving(server)


@pytest.fixture
def ca_file(tmp_path: Path, monkeypatch) -> Path:
    monkeypatch.setenv(AUTHORITY, str(file := tmp_path / "ca.crt"))
    return file


@pytest.mark.parametrize("scheme", ["https", "oci"])
def test_a_private_server_is_trusted_only_with_the_authority_of_the_secret(site, ca_file, capsys, scheme):
    if scheme == "oci":
        server = Registry()
        url = server.push(server.blob(tar({"m.bin": LARGE}), LAYER))
    else:
        server = WebServer()
        url = server.url.replace("http:", "https:")
    with with_tls(server, authority := trustme.CA()):
        assert site.start("pod", url) == Failure.TLS
        assert "ca.crt of the Secret in credentialName" in capsys.readouterr().out

        ca_file.write_bytes(b"\xef\xbb\xbf" + authority.cert_pem.bytes().replace(b"\n", b"\r\n").strip())
        assert site.start("pod", url) == {"m.bin": LARGE}


@pytest.mark.parametrize(
    ("content", "result"),
    [(trustme.CA().cert_pem.bytes(), {"m.bin": LARGE}), (b"", {"m.bin": LARGE}), (b"\x30\x82", Failure.TLS)],
    ids=["another authority", "an empty key, as from cert-manager", "no PEM"],
)
def test_the_other_authorities_stay_trusted(site, ca_file, tmp_path, monkeypatch, content, result):
    ca_file.write_bytes(content)
    (public := trustme.CA()).cert_pem.write_to_path(tmp_path / "public.pem")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "public.pem"))
    with with_tls(WebServer(), public) as web:
        assert site.start("pod", web.url.replace("http:", "https:")) == result


def test_a_registry_without_tls_is_refused_unless_it_is_on_localhost(site, capsys, monkeypatch):
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, *more, **options: resolve("127.0.0.1", *more, **options))
    with serving(Registry()) as registry:
        url = registry.push(registry.blob(tar({"m": b"1"}), LAYER))
        assert site.start("pod", url.replace("127.0.0.1", "registry.test")) == Failure.TLS
        assert "the server answers without TLS" in capsys.readouterr().out
        assert not registry.requests
        assert site.start("pod", url) == {"m": b"1"}
