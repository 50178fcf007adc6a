"""Credentials that somebody replaces while a client runs are picked up in time: token files, client certificates."""

import ssl
import stat
import sys
from pathlib import Path

import pytest

from informers import Client, UnauthorizedError
from informers.transport.config.kubeconfig import KubeconfigTextSource

STORED = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "namespace": "ns", "uid": "u"}}
REFUSED = {"kind": "Status", "status": "Failure", "code": 401, "reason": "Unauthorized", "message": "who are you"}


@pytest.fixture
def mutual_tls(server_tls: ssl.SSLContext, certificates: Path) -> ssl.SSLContext:
    server_tls.verify_mode = ssl.CERT_REQUIRED
    server_tls.load_verify_locations(certificates / "ca.crt")
    return server_tls


@pytest.fixture
def authority(certificates: Path) -> dict[str, str]:
    return {"certificate-authority": str(certificates / "ca.crt")}


def who(connection) -> str:
    """The common name of the client at the other end."""
    subject = dict(part for parts in connection.sock.getpeercert()["subject"] for part in parts)
    return subject["commonName"]


def named(seen: list[str]):
    def handle(connection, request):
        seen.append(who(connection))
        connection.answer(STORED)

    return handle


@pytest.fixture
def at_once(monkeypatch):
    """What is rotated is read again before every request, instead of once a minute."""
    monkeypatch.setattr("informers.transport.config.endpoint._RELOAD_SECONDS", 0.0)
    monkeypatch.setattr("informers.transport.config.credentials._RELOAD_WAIT", 30.0)


def test_a_token_file_is_read_again(serve_tls, kubeconfig, tmp_path, at_once):
    server = serve_tls(lambda connection, request: connection.answer(STORED))
    token = tmp_path / "token"
    token.write_text("t1")
    with Client.from_kubeconfig(kubeconfig(server.url, {"tokenFile": str(token)})) as client:
        client.raw("GET", "/x")
        token.write_text("t2")
        client.raw("GET", "/x")
    assert [request.headers["authorization"].lower() for request in server.asked] == ["bearer t1", "bearer t2"]
    assert server.connections == 1


def test_the_token_file_of_a_trusted_text_is_read_again_from_the_same_folder(
    serve_tls, kubeconfig, tmp_path, monkeypatch, at_once
):
    server = serve_tls(lambda connection, request: connection.answer(STORED))
    text = kubeconfig(server.url, {"tokenFile": "token"}).read_text()
    (tmp_path / "token").write_text("t1")
    (tmp_path / "other").mkdir()
    monkeypatch.chdir(tmp_path)
    with Client.from_kubeconfig_text(text, trusted=True) as client:
        client.raw("GET", "/x")
        (tmp_path / "token").write_text("t2")
        monkeypatch.chdir(tmp_path / "other")
        client.raw("GET", "/x")
    assert [request.headers["authorization"].lower() for request in server.asked] == ["bearer t1", "bearer t2"]


def test_a_text_without_trust_cannot_change_and_is_not_loaded_again(serve_tls, kubeconfig, monkeypatch, at_once):
    server, loads = serve_tls(lambda connection, request: connection.answer(STORED)), []
    with Client.from_kubeconfig_text(kubeconfig(server.url, {"token": "t"}).read_text()) as client:
        monkeypatch.setattr(KubeconfigTextSource, "load", lambda _, previous, failure: loads.append(1) or previous)
        client.raw("GET", "/x")
    assert not loads


def test_a_token_file_is_not_read_for_every_request(serve_tls, kubeconfig, tmp_path):
    server = serve_tls(lambda connection, request: connection.answer(STORED))
    token = tmp_path / "token"
    token.write_text("t1")
    with Client.from_kubeconfig(kubeconfig(server.url, {"tokenFile": str(token)})) as client:
        token.write_text("t2")
        client.raw("GET", "/x")
    assert server.asked[0].headers["authorization"].lower() == "bearer t1"


def test_the_certificate_of_a_client_is_read_again_and_makes_new_connections(
    serve, mutual_tls, kubeconfig, authority, issue, tmp_path, at_once
):
    seen: list[str] = []
    server = serve(named(seen), tls=mutual_tls)
    files = tmp_path / "client.crt", tmp_path / "client.key"

    def rotate(name: str) -> None:
        for file, text in zip(files, issue(name), strict=True):
            file.write_text(text)

    rotate("first")
    user = {"client-certificate": str(files[0]), "client-key": str(files[1])}
    with Client.from_kubeconfig(kubeconfig(server.url, user, **authority)) as client:
        client.raw("GET", "/x")
        client.raw("GET", "/x")
        rotate("second")
        client.raw("GET", "/x")
    assert seen == ["first", "first", "second"]
    assert server.connections == 2


def test_a_plugin_may_give_certificates_and_is_asked_again_when_one_is_refused(
    serve, mutual_tls, kubeconfig, authority, issue, tmp_path
):
    seen: list[str] = []

    def handle(connection, request):
        seen.append(who(connection))
        if seen[-1] == "new":
            connection.answer(STORED)
        else:
            connection.answer(REFUSED, 401)

    pairs = [issue("old"), issue("new")]
    runs = tmp_path / "runs"
    program = tmp_path / "plugin"
    program.write_text(
        f"#!{sys.executable}\nimport json\n"
        f"runs = open({str(runs)!r}, 'a+'); runs.write('x'); runs.flush(); runs.seek(0)\n"
        f"certificate, key = {pairs!r}[min(len(runs.read()), 2) - 1]\n"
        "status = {'clientCertificateData': certificate, 'clientKeyData': key}\n"
        "print(json.dumps({'apiVersion': 'client.authentication.k8s.io/v1', 'status': status}))\n"
    )
    program.chmod(program.stat().st_mode | stat.S_IXUSR)
    user = {
        "exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": str(program), "interactiveMode": "Never"}
    }
    server = serve(handle, tls=mutual_tls)
    with Client.from_kubeconfig(kubeconfig(server.url, user, **authority)) as client:
        client.raw("GET", "/x")
        client.raw("GET", "/x")
        server.handler = lambda connection, request: connection.answer(REFUSED, 401)
        with pytest.raises(UnauthorizedError):
            client.raw("GET", "/x")
    assert seen == ["old", "new", "new"]
