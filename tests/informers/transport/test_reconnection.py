"""A client that runs for years can always connect again, whatever happens to files, certificates and addresses."""

import base64
import json
import logging
import ssl
import tempfile
import threading
from pathlib import Path

import pytest

from informers import (
    BackoffConfig,
    Client,
    ConfigError,
    ReflectorConfig,
    SharedInformer,
    SharedInformerFactory,
    TlsError,
)
from informers.transport.config.endpoint import InClusterSource
from informers.transport.config.kubeconfig import KubeconfigSource
from tests.support import objects
from tests.support.waiting import TIMEOUT

FAST = ReflectorConfig(backoff=BackoffConfig(base=0.01, cap=0.1))


ENCRYPTED_KEY = """\
-----BEGIN ENCRYPTED PRIVATE KEY-----
MIHrMFYGCSqGSIb3DQEFDTBJMCgGCSqGSIb3DQEFDDAbBAjrZN0irL8hfgIBATAM
BggqhkiG9w0CCQUAMB0GCWCGSAFlAwQBKgQQyhCgVtGTldPI14zOV/cIXwSBkMe+
1I9BMkfM/ssB44dK6aSprhZ2Wj20IY2mp8hb/DAmMe6csl7W+VqEub/8G9iw+uMg
xLdGCSyJ+FtblrxSF9867S7fMLI7+B+CxMkuxAiyPgf7sj6Vik25rh8LgujGzAXy
uXgSRJHZxaE4AgEP+RFPFp1uDFLB6dNGTPmarxf7w9a+muZT1be5lpuR/rTRig==
-----END ENCRYPTED PRIVATE KEY-----
"""


def pod(name: str, version: int) -> dict[str, object]:
    return objects.pod(name, namespace="ns", uid=name, version=version)


def pods_then(name: str, version: int):
    """Answer lists with the pods before `version`, until the first watch has added the pod `name`.

    An informer may reconnect while the server is stopping. Like a real server, this server then neither reports an
    older resourceVersion nor repeats the event.
    """
    earlier, added = [pod("first", 1), pod("second", 2)][: version - 1], []

    def handle(connection, request):
        if "watch=" in request.path:
            connection.start_chunks()
            if f"resourceVersion={version}" not in request.path:
                added[:] = [pod(name, version)]
                connection.chunk(json.dumps({"type": "ADDED", "object": added[0]}).encode() + b"\n")
            connection.wait_for_end()
        else:
            metadata = {"resourceVersion": str(version if added else version - 1)}
            connection.answer({"kind": "PodList", "metadata": metadata, "items": earlier + added})

    return handle


def answer(connection, request):
    connection.answer(pod("a", 1))


def encoded(text: str) -> str:
    """PEM as the ``-data`` members of a kubeconfig hold it."""
    return base64.b64encode(text.encode()).decode()


def in_place(path: Path) -> str:
    return encoded(path.read_text())


def client_data(pair: tuple[str, str]) -> dict[str, str]:
    """The user of a kubeconfig that holds a client certificate and its key."""
    return {"client-certificate-data": encoded(pair[0]), "client-key-data": encoded(pair[1])}


@pytest.fixture
def temporary(tmp_path, monkeypatch) -> Path:
    """The folder for all temporary files, those that are kept in memory included."""
    folder = tmp_path / "temporary"
    folder.mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(folder))
    monkeypatch.setattr("informers.transport.tls._SHARED_MEMORY", str(folder))
    return folder


@pytest.fixture
def rotate(server_tls, certificates):
    """Give the server a certificate of the other authority, for new connections."""

    def to_the_other_authority() -> None:
        server_tls.load_cert_chain(certificates / "other-server.crt", certificates / "other-server.key")

    return to_the_other_authority


def test_an_informer_reconnects_after_all_temporary_files_were_deleted(
    serve, server_tls, certificates, kubeconfig, recorder, temporary
):
    server = serve(pods_then("second", 2), tls=server_tls)
    path = kubeconfig(server.url, **{"certificate-authority-data": in_place(certificates / "ca.crt")})
    with Client.from_kubeconfig(path) as client, SharedInformerFactory(client, reflector_config=FAST) as factory:
        factory.informer("v1", "Pod").add_event_handler(on_event=recorder)
        factory.start()
        recorder.wait(2, 30)
        for file in temporary.iterdir():
            file.unlink()
        server.stop()
        serve(pods_then("third", 3), tls=server_tls, port=server.port)
        assert recorder.wait(3, 30)[-1].object.name == "third"


def test_an_informer_reconnects_after_the_authority_was_rotated(
    serve, server_tls, certificates, kubeconfig, recorder, rotate
):
    server = serve(pods_then("second", 2), tls=server_tls)
    path = kubeconfig(server.url, **{"certificate-authority-data": in_place(certificates / "ca.crt")})
    with Client.from_kubeconfig(path) as client, SharedInformerFactory(client, reflector_config=FAST) as factory:
        factory.informer("v1", "Pod").add_event_handler(on_event=recorder)
        factory.start()
        recorder.wait(2, 30)
        server.stop()
        kubeconfig(server.url, **{"certificate-authority-data": in_place(certificates / "other.crt")})
        rotate()
        serve(pods_then("third", 3), tls=server_tls, port=server.port)
        assert recorder.wait(3, 30)[-1].object.name == "third"


def test_no_certificate_or_key_is_left_in_a_file(serve, server_tls, certificates, kubeconfig, issue, temporary):
    server_tls.verify_mode = ssl.CERT_REQUIRED
    server_tls.load_verify_locations(certificates / "ca.crt")
    server = serve(answer, tls=server_tls)
    authority = {"certificate-authority-data": in_place(certificates / "ca.crt")}
    with Client.from_kubeconfig(kubeconfig(server.url, client_data(issue("client")), **authority)) as client:
        assert list(temporary.iterdir()) == []
        temporary.rmdir()
        client.raw("GET", "/x")


def test_files_that_a_kubeconfig_names_may_disappear(
    serve, server_tls, certificates, kubeconfig, tmp_path, rotate, caplog
):
    authority = tmp_path / "authority"
    authority.write_bytes((certificates / "ca.crt").read_bytes())
    server = serve(answer, tls=server_tls)
    with Client.from_kubeconfig(kubeconfig(server.url, **{"certificate-authority": str(authority)})) as client:
        authority.unlink()
        client.raw("GET", "/x")
        rotate()
        server.stop()
        serve(answer, tls=server_tls, port=server.port)
        with pytest.raises(TlsError), caplog.at_level(logging.WARNING):
            client.raw("GET", "/x")
    assert f"{authority}: No such file" in caplog.text


def test_a_rotated_authority_leaves_open_connections_alone(serve, server_tls, certificates, kubeconfig, rotate):
    server = serve(pods_then("second", 2), tls=server_tls)
    with Client.from_kubeconfig(
        kubeconfig(server.url, **{"certificate-authority": str(certificates / "ca.crt")})
    ) as client:
        stream = client.resource("v1", "Pod").watch()
        assert next(stream).object.name == "second"
        rotate()
        kubeconfig(server.url, **{"certificate-authority": str(certificates / "other.crt")})
        other = client.resource("v1", "Pod").watch()  # needs a new connection
        assert next(other).object.name == "second"
        assert not stream.closed
        stream.close()
        other.close()


def test_a_server_that_moved_is_found(serve, kubeconfig):
    old, new = serve(answer), serve(answer)
    with Client.from_kubeconfig(kubeconfig(old.url)) as client:
        old.stop()
        kubeconfig(new.url)
        client.raw("POST", "/x", body=b"{}")
        assert client.server == new.url
    assert [request.method for request in new.asked] == ["POST"]


def test_the_context_stays_the_one_of_the_start(kubeconfig):
    path = kubeconfig("http://127.0.0.1:1")
    source = KubeconfigSource(path)
    first = source.load()
    config = json.loads(path.read_text())
    config["clusters"].append({"name": "d", "cluster": {"server": "http://127.0.0.1:2"}})
    config["contexts"].append({"name": "other", "context": {"cluster": "d"}})
    path.write_text(json.dumps({**config, "current-context": "other"}))
    assert source.load(first).server == "http://127.0.0.1:1"
    assert KubeconfigSource(path).load().server == "http://127.0.0.1:2"


@pytest.mark.parametrize("kept", [0, 0.5, 0.99], ids=["empty", "half", "without its end"])
def test_an_authority_that_is_being_written_is_not_used(kubeconfig, certificates, tmp_path, kept):
    """Above all, an empty file must not stand for the authorities of the system."""
    whole = (certificates / "ca.crt").read_bytes()
    authority = tmp_path / "authority"
    authority.write_bytes(whole)
    source = KubeconfigSource(kubeconfig("https://127.0.0.1:1", **{"certificate-authority": str(authority)}))
    first = source.load()
    authority.write_bytes(whole[: int(len(whole) * kept)])
    with pytest.raises(ConfigError, match="expected certificates in PEM"):
        source.load(first)


def test_a_certificate_without_its_key_is_not_used(kubeconfig, issue):
    first, second = issue("first"), issue("second")
    with pytest.raises(ConfigError, match=r"client-certificate, client-key: .*MISMATCH"):
        KubeconfigSource(kubeconfig("https://127.0.0.1:1", client_data((first[0], second[1])))).load()


def test_an_encrypted_key_is_refused_instead_of_asking_for_its_password(kubeconfig, issue):
    with pytest.raises(ConfigError, match="encrypted keys are not supported"):
        KubeconfigSource(kubeconfig("https://127.0.0.1:1", client_data((issue("client")[0], ENCRYPTED_KEY)))).load()


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_a_client_certificate_that_the_handshake_refuses_is_read_again(
    serve, server_tls, certificates, kubeconfig, issue, version
):
    server_tls.verify_mode = ssl.CERT_REQUIRED
    server_tls.load_verify_locations(certificates / "ca.crt")
    server_tls.maximum_version = version
    server = serve(answer, tls=server_tls)
    authority = {"certificate-authority": str(certificates / "ca.crt")}
    with Client.from_kubeconfig(kubeconfig(server.url, client_data(issue("old", "other")), **authority)) as client:
        kubeconfig(server.url, client_data(issue("new")), **authority)
        client.raw("POST", "/x", body=b"{}")
    assert [request.method for request in server.asked] == ["POST"]


def test_in_a_cluster_a_rotated_authority_is_read_again(
    serve, server_tls, certificates, service_account, monkeypatch, rotate
):
    server = serve(answer, tls=server_tls)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(server.port))
    with Client.in_cluster() as client:
        rotate()
        (service_account / "ca.crt").write_bytes((certificates / "other.crt").read_bytes())
        client.raw("GET", "/x")
    (service_account / "ca.crt").unlink()
    with pytest.raises(ConfigError, match=str(service_account / "ca.crt")):
        InClusterSource().load()


def test_the_certificates_of_an_official_client_are_kept_and_read_again(
    serve, server_tls, certificates, kubeconfig, temporary, rotate
):
    """`load_kube_config` copies them to temporary files."""
    from kubernetes.config import new_client_from_config

    server = serve(answer, tls=server_tls)
    path = kubeconfig(server.url, **{"certificate-authority-data": in_place(certificates / "ca.crt")})
    with new_client_from_config(str(path)) as official, Client.from_api_client(official) as client:
        (file,) = temporary.iterdir()
        file.unlink()
        client.raw("GET", "/x")
        server.stop()
        rotate()
        serve(answer, tls=server_tls, port=server.port)
        file.write_bytes((certificates / "other.crt").read_bytes())
        client.raw("GET", "/x")


def test_catching_up_does_not_wait_for_a_request_that_hangs(serve, connect):
    hangs = threading.Event()

    def handle(connection, request):
        if hangs.is_set() and "watch=" not in request.path:
            connection.answer({"kind": "PodList", "metadata": {"resourceVersion": "1"}, "items": []})
        else:
            hangs.set()
            connection.wait_for_end()

    informer = SharedInformer(connect(serve(handle)).resource("v1", "Pod").list_watch(), request_timeout=3600)
    informer.start()
    try:
        assert hangs.wait(TIMEOUT)
        informer.catch_up()
        informer.wait_for_sync(TIMEOUT)
        assert informer.status().sources[0].last_error == ""
    finally:
        informer.stop()
