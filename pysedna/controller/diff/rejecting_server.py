"""`RejectingServer`: a fake API server, which environment variables make subprocesses use instead of the real one.

We cannot see the connections of another process, but kubectl, helm and the client libraries all find their cluster
through the same environment variables. The fake server has no credentials and forwards nothing. It only reports and
rejects each request. The object that is being reconciled then counts as "not previewed", even if the reconcile function
ignores the failure of the subprocess.
"""

import json
import tempfile
import threading
from collections.abc import Callable
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class RejectingServer:
    """A fake API server on the loopback interface.

    It listens until the process exits, because the operator may start a subprocess at any time.

    :param on_request: called for each connection, before the client gets its answer
    """

    def __init__(self, on_request: Callable[[], None]) -> None:
        class Handler(BaseHTTPRequestHandler):
            def handle(self) -> None:
                on_request()
                super().handle()

            def do_GET(self) -> None:
                self.send_error(HTTPStatus.FORBIDDEN, "pysedna diff does not let subprocesses use the cluster")

            do_POST = do_PUT = do_PATCH = do_DELETE = do_GET  # noqa: N815 - the base class requires these names

            def log_message(self, *arguments: object, **options: object) -> None:
                """Log nothing, so that the terminal shows only the preview."""

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, name="rejecting-server", daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        self._directory = tempfile.TemporaryDirectory(prefix="pysedna-diff-")  # removed when the process exits
        kubeconfig = Path(self._directory.name, "config")
        kubeconfig.write_text(json.dumps(_kubeconfig(url)))
        self.environment = {
            "KUBECONFIG": str(kubeconfig),
            "KUBERNETES_SERVICE_HOST": "127.0.0.1",
            "KUBERNETES_SERVICE_PORT": str(server.server_port),
            "HELM_KUBEAPISERVER": url,
            "HELM_KUBECONTEXT": "pysedna-diff",
        }
        """The environment variables that point Kubernetes clients to this server."""


def _kubeconfig(url: str) -> dict[str, object]:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "pysedna-diff",
        "contexts": [{"name": "pysedna-diff", "context": {"cluster": "pysedna-diff", "user": "pysedna-diff"}}],
        "clusters": [{"name": "pysedna-diff", "cluster": {"server": url}}],
        "users": [{"name": "pysedna-diff", "user": {"token": "none"}}],
    }
