"""A TCP proxy in front of the API server that can stop forwarding, as a load balancer does when it hangs."""

import re
import selectors
import socket
import tempfile
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path


@contextmanager
def silent_proxy(kubeconfig: str, silent: threading.Event) -> Iterator[str]:
    """Run the proxy, and yield the path of a kubeconfig that leads through it.

    Once `silent` is set, the proxy forwards nothing and closes nothing. New connections succeed, but get no answer.
    """
    direct = Path(kubeconfig).read_text()
    host, port = re.findall(r"https://([\w.]+):(\d+)", direct)[0]
    with socket.create_server(("127.0.0.1", 0)) as listener, tempfile.NamedTemporaryFile("w") as file:
        print(direct.replace(f"{host}:{port}", f"127.0.0.1:{listener.getsockname()[1]}"), file=file, flush=True)
        closed = threading.Event()
        thread = threading.Thread(target=_serve, args=(listener, (host, int(port)), silent, closed), name="proxy")
        thread.start()
        try:
            yield file.name
        finally:
            closed.set()
            thread.join()


def _serve(listener: socket.socket, server: tuple[str, int], silent: threading.Event, closed: threading.Event) -> None:
    with selectors.DefaultSelector() as selector, ExitStack() as connections:
        selector.register(listener, selectors.EVENT_READ)
        while not silent.is_set() and not closed.is_set():
            for key, _ in selector.select(0.05):
                if key.fileobj is listener:
                    near = connections.enter_context(listener.accept()[0])
                    far = connections.enter_context(socket.create_connection(server))
                    selector.register(near, selectors.EVENT_READ, (near, far))
                    selector.register(far, selectors.EVENT_READ, (far, near))
                elif not _forward(*key.data):
                    selector.unregister(key.fileobj)
        closed.wait()


def _forward(source: socket.socket, sink: socket.socket) -> bool:
    """Pass on the data that has arrived, or the end of the stream. Returns whether more data can follow."""
    with suppress(OSError):
        if data := source.recv(65536):
            sink.sendall(data)
            return True
    with suppress(OSError):
        sink.shutdown(socket.SHUT_WR)
    return False
