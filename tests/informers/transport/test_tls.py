"""TLS: who is trusted, what a server that speaks none looks like, and handshakes that hang."""

import json
import select
import socket
import struct
import threading

import pytest

from informers import Client, ClientClosed, ConnectionRefused, RequestTimeout, TlsError, TransportError
from informers.transport.tls import Certificates, TlsOptions

POD = {"metadata": {"name": "a", "namespace": "ns"}}
STORED = {"apiVersion": "v1", "kind": "Pod", "metadata": {**POD["metadata"], "uid": "u", "resourceVersion": "1"}}


def test_a_server_certificate_from_the_configured_ca_is_accepted(serve, server_tls, certificates, kubeconfig):
    server = serve(lambda connection, request: connection.answer(STORED), tls=server_tls)
    path = kubeconfig(server.url, **{"certificate-authority": str(certificates / "ca.crt")})
    with Client.from_kubeconfig(path) as client:
        assert client.resource("v1", "Pod").get("ns/a").uid == "u"


@pytest.mark.parametrize("seconds", [0.01, 30, 3600])
def test_a_socket_timeout_is_rounded_up_only_slightly(seconds):
    context = Certificates().context(TlsOptions(verify=False))
    near, far = socket.socketpair()
    with far, context.wrap_socket(near, do_handshake_on_connect=False) as sock:
        for wanted in (seconds, seconds * 0.9999, seconds * 1.0015, seconds / 2, seconds):
            sock.settimeout(wanted)
            assert wanted <= sock.gettimeout() <= min(wanted * 1.002, wanted + 0.05)
        for wanted in (0, None):
            sock.settimeout(wanted)
            assert sock.gettimeout() == wanted


def test_a_server_certificate_from_another_ca_is_a_permanent_tls_error(serve, server_tls, certificates, kubeconfig):
    server = serve(lambda connection, request: connection.answer(STORED), tls=server_tls)
    path = kubeconfig(server.url, **{"certificate-authority": str(certificates / "other.crt")})
    with (
        Client.from_kubeconfig(path) as client,
        pytest.raises(TlsError, match="certificate verification failed") as caught,
    ):
        client.resource("v1", "Pod").create(POD)
    assert server.url in str(caught.value)
    assert not caught.value.retriable
    assert not caught.value.maybe_applied


def test_https_to_a_plain_http_server_is_a_transport_error(serve, kubeconfig, certificates):
    def handle(connection, request):
        connection.answer(b"what?", 400)

    server = serve(handle)
    url = server.url.replace("http:", "https:")
    path = kubeconfig(url, **{"certificate-authority": str(certificates / "ca.crt")})
    with Client.from_kubeconfig(path) as client, pytest.raises(TransportError) as caught:
        client.raw("GET", "/x", timeout=30)
    assert isinstance(caught.value, TlsError | ConnectionRefused)


@pytest.mark.parametrize("read", [0, 10, 4000], ids=["at once", "in the first message", "after the first message"])
@pytest.mark.parametrize("reset", [True, False], ids=["reset", "closed"])
def test_a_load_balancer_without_servers_refuses_connections_by_closing_them(kubeconfig, certificates, read, reset):
    linger = struct.pack("ii", 1, 0)

    def serve(listener):
        for _ in range(20):
            accepted, _ = listener.accept()
            with accepted:
                if read:
                    accepted.recv(read)
                if reset:
                    accepted.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"https://127.0.0.1:{listener.getsockname()[1]}"
        path = kubeconfig(url, **{"certificate-authority": str(certificates / "ca.crt")})
        serving = threading.Thread(target=serve, args=(listener,))
        serving.start()
        with Client.from_kubeconfig(path) as client:
            for _ in range(20):
                with pytest.raises(ConnectionRefused, match="lost while connecting") as caught:
                    client.raw("GET", "/x", timeout=10)
                assert caught.value.retriable
        serving.join()


def test_a_handshake_that_hangs_ends_at_the_deadline(kubeconfig, certificates):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"https://127.0.0.1:{listener.getsockname()[1]}"
        path = kubeconfig(url, **{"certificate-authority": str(certificates / "ca.crt")})
        with Client.from_kubeconfig(path) as client, pytest.raises(RequestTimeout):
            client.raw("GET", "/x", timeout=0.3)


def test_closing_ends_a_handshake_that_hangs(kubeconfig, certificates):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"https://127.0.0.1:{listener.getsockname()[1]}"
        path = kubeconfig(url, **{"certificate-authority": str(certificates / "ca.crt")})
        client = Client.from_kubeconfig(path, timeout=None)

        def accept_then_close():
            accepted, _ = listener.accept()
            with accepted:
                accepted.recv(1)
                client.close()

        closer = threading.Thread(target=accept_then_close)
        closer.start()
        with pytest.raises(ClientClosed):
            client.raw("GET", "/x")
        closer.join()


def line(name):
    event = {"type": "ADDED", "object": {"metadata": {"name": name, "namespace": "ns", "uid": name}}}
    return json.dumps(event).encode() + b"\n"


@pytest.fixture
def watch(serve, server_tls, certificates, kubeconfig):
    """The client and an open watch over TLS that has given its first event and waits for the next."""

    def handle(connection, request):
        connection.start_chunks()
        connection.chunk(line("a"))
        connection.wait_for_end()

    server = serve(handle, tls=server_tls)
    path = kubeconfig(server.url, **{"certificate-authority": str(certificates / "ca.crt")})
    with Client.from_kubeconfig(path) as client:
        stream = client.resource("v1", "Pod").watch()
        assert next(stream).object.name == "a"
        yield client, stream


def test_a_watch_is_closed_from_another_thread(watch):
    _, stream = watch
    found = []
    reader = threading.Thread(target=lambda: found.extend(stream))
    reader.start()
    reader.join(0.2)
    assert reader.is_alive(), "it waits inside the session"
    stream.close()
    reader.join(10)
    assert not reader.is_alive()
    assert found == []


def test_a_watch_may_be_closed_by_many_threads_at_once_and_read_meanwhile(serve, server_tls, certificates, kubeconfig):
    def handle(connection, request):
        connection.start_chunks()
        while not connection.server.stopping.is_set():
            connection.chunk(line("a") * 50)

    server = serve(handle, tls=server_tls)
    path = kubeconfig(server.url, **{"certificate-authority": str(certificates / "ca.crt")})
    with Client.from_kubeconfig(path) as client:
        for _ in range(20):
            stream = client.resource("v1", "Pod").watch()
            for _ in range(60):
                next(stream)
            closers = [threading.Thread(target=stream.close) for _ in range(4)]
            for closer in closers:
                closer.start()
            left = sum(1 for _ in stream)  # ends, without an error
            for closer in closers:
                closer.join(10)
            assert left < 10**6
            assert stream.closed


def test_closing_the_client_ends_a_watch(watch):
    client, stream = watch
    timer = threading.Timer(0.1, client.close)
    timer.start()
    with pytest.raises(ClientClosed):
        next(stream)
    timer.join()


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_watch_works_through_a_proxy_and_can_be_closed(serve, serve_tls, kubeconfig, scheme):
    def handle(connection, request):
        connection.start_chunks()
        connection.chunk(line("a"))
        connection.wait_for_end()

    def tunnel(connection, request):
        near = connection.sock
        with socket.create_connection(("127.0.0.1", server.port)) as far:
            near.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            while data := (ready := select.select([near, far], [], [])[0][0]).recv(1 << 16):
                (far if ready is near else near).sendall(data)

    server = serve_tls(handle)
    proxy = (serve_tls if scheme == "https" else serve)(tunnel)
    with Client.from_kubeconfig(kubeconfig(server.url, **{"proxy-url": proxy.url})) as client:
        stream = client.resource("v1", "Pod").watch()
        assert next(stream).object.name == "a"
        closer = threading.Thread(target=stream.close)
        closer.start()
        assert list(stream) == []
        closer.join()
    assert proxy.asked[0].method == "CONNECT"


def test_clients_share_the_authorities_of_the_system_until_these_change(certificates, tmp_path, monkeypatch):
    bundle = tmp_path / "bundle.crt"
    bundle.write_bytes((certificates / "ca.crt").read_bytes())
    monkeypatch.setenv("SSL_CERT_FILE", str(bundle))
    first = Certificates().context(TlsOptions())
    assert Certificates().context(TlsOptions()) is first
    assert Certificates().context(TlsOptions(verify=False)) is not first
    bundle.write_bytes(bundle.read_bytes() + (certificates / "other.crt").read_bytes())
    assert len(Certificates().context(TlsOptions()).get_ca_certs()) == 2
