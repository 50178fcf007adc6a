"""The cluster that all histories share, and `SlowController`, which slows the StatefulSet controller for one."""

import base64
import json
import os
import random
import shlex
import ssl
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from unittest import mock

from informers.objects.views import Json
from pysedna import crd
from pysedna.testing import LocalCluster
from pysedna.testing.control_plane.binaries import find_binaries
from pysedna.testing.control_plane.certificate import self_signed
from pysedna.testing.control_plane.settings import Settings, variable
from tests.controller.stateful_set_histories.operator import Database
from tests.controller.stateful_set_histories.world import World

_PROGRAM = "kube-controller-manager"
_FLAGS = (
    # With the defaults, histories would wait for each other, and above all for those with a slow controller.
    "--kube-api-qps=500",
    "--kube-api-burst=500",
    "--concurrent-statefulset-syncs=100",
    "--pvclaimbinder-sync-period=3s",
    # The webhook recognizes the StatefulSet controller by its service account.
    "--use-service-account-credentials",
)
_CONTROLLER = "system:serviceaccount:kube-system:statefulset-controller"
_WEBHOOKS = ("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration")
_DELAYS = (0, 0, 0, 0.2, 0.5, 1.5)  # seconds for which a write of the slow controller is held


@contextmanager
def start_cluster() -> Iterator[LocalCluster]:
    """Start a real control plane that serves Databases. Raises BinariesMissingError."""
    program = find_binaries(Settings.from_environment())[_PROGRAM]
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        script = Path(folder, _PROGRAM)
        script.write_text(f'#!/bin/sh\nexec {shlex.join([str(program), *_FLAGS])} "$@"\n')
        script.chmod(0o700)
        with mock.patch.dict(os.environ, {variable(_PROGRAM): str(script)}):
            cluster = stack.enter_context(LocalCluster(control_plane="real"))
        cluster.install_crds([crd(Database)])
        yield cluster


class SlowController:
    """An admission webhook that delays the writes of the StatefulSet controller while `is_slow` is set.

    A delayed write lands although the StatefulSet may have been changed or deleted since the controller read it.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self._dice = random.Random(f"delays {world.scenario.seed}")
        self.is_slow = False
        self.delayed: set[str] = set()
        """The uids of the requests that are being delayed."""

    @contextmanager
    def installed(self) -> Iterator[None]:
        webhooks = self._world.client.resource(_WEBHOOKS)
        with tempfile.TemporaryDirectory() as folder, _Server(("127.0.0.1", 0), _Review) as server:
            certificate, key = self_signed(folder, "127.0.0.1")
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(certificate, key)
            server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
            server.controller = self
            webhooks.create(self._configuration(server.server_port, certificate))
            threading.Thread(target=server.serve_forever, name="webhook", daemon=True).start()
            try:
                yield
            finally:
                server.shutdown()
                webhooks.delete(self._world.name)

    def delay(self, request: Json) -> None:
        if self.is_slow and (seconds := self._dice.choice(_DELAYS)):
            what = f"{request['operation']} {request['kind']['kind']} {request.get('name', '')}"
            self._world.log("controller", f"needs {seconds} s for {what}")
            self._world.counts["delayed writes"] += 1
            self.delayed.add(request["uid"])
            time.sleep(seconds)
            self.delayed.discard(request["uid"])

    def _configuration(self, port: int, certificate: Path) -> Json:
        resources = ["pods", "persistentvolumeclaims", "controllerrevisions", "statefulsets/status"]
        authority = base64.b64encode(certificate.read_bytes()).decode()
        webhook = {
            "name": "slow.example.com",
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "failurePolicy": "Ignore",
            "namespaceSelector": {"matchLabels": self._world.labels},
            "rules": [{"apiGroups": ["", "apps"], "apiVersions": ["v1"], "operations": ["*"], "resources": resources}],
            "matchConditions": [{"name": "controller", "expression": f"request.userInfo.username == '{_CONTROLLER}'"}],
            "clientConfig": {"url": f"https://127.0.0.1:{port}", "caBundle": authority},
        }
        return {"metadata": {"name": self._world.name}, "webhooks": [webhook]}


class _Server(ThreadingHTTPServer):
    controller: SlowController


class _Review(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: _Server

    def handle(self) -> None:
        with suppress(OSError):
            super().handle()

    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        self.server.controller.delay(request)
        body = json.dumps(review | {"response": {"uid": request["uid"], "allowed": True}}).encode()
        self.send_response_only(HTTPStatus.OK)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
