"""Plants a marker in every kind of secret, provokes errors, and searches all output for it.

A scenario yields the text that it has produced. The test adds the log, at level DEBUG, and the standard streams.
"""

import base64
import json
import logging
import ssl
import subprocess
import sys
import threading
import traceback
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any, Literal

import msgspec
import pytest

from informers import ApiError, Client, InformersError, Object, ObjectKey
from informers.rest.decoder import ObjectDecoder
from pysedna.admission import Certificate
from pysedna.admission.review import Request, Response, deny
from pysedna.admission.server import AdmissionServer
from pysedna.cli import cli
from pysedna.controller import Context, Manager, set_condition
from pysedna.sedna.api import crds
from pysedna.sedna.api.common import API_VERSION
from pysedna.sedna.edge.identity import Credentials
from pysedna.testing import FakeClient, self_signed
from pysedna.testing.cluster import LocalCluster
from tests.support.cluster import Cluster
from tests.support.command_line import CliRunner
from tests.support.managers import RunningManager
from tests.support.ports import reserve_port
from tests.support.waiting import eventually

MARKER = "c4nary-v4lue"
ENCODED = base64.b64encode(MARKER.encode()).decode()
URLS = (
    f"https:/me:{MARKER}@models.example/m",
    f"me:{MARKER}@models.example",
    f"https://me:[{MARKER}]@models.example/m",
    f'https://me:{MARKER} "/?@models.example/../m',
    f"https://models.example/../m?X-Amz-Signature={MARKER}",
    f"s3://key:{MARKER}@bucket/m",
)


def secret(namespace: str = "default", name: str = "a", **members: Any) -> dict[str, Any]:
    metadata = {"name": name, "namespace": namespace}
    return {"data": {"password": ENCODED}, "apiVersion": "v1", "kind": "Secret", "metadata": metadata, **members}


def failure(function: Callable[..., object], *args: Any, **kwargs: Any) -> str:
    """Call a function that must fail, and return everything that its exception shows."""
    with pytest.raises((InformersError, ValueError)) as caught:
        function(*args, **kwargs)
    return "".join([*traceback.format_exception(caught.value), repr(caught.value), repr(vars(caught.value))])


def refused_writes(client: Client, namespace: str) -> Iterator[str]:
    secrets = client.resource("v1", "Secret")
    stored = secrets.create(secret(namespace))
    yield repr(stored)
    for type in ("merge", "strategic"):
        yield (text := failure(secrets.patch, stored.key, {"stringData": {"port": 5432}}, type=type))
        assert "cannot unmarshal number" in text or "cannot convert int64 to string" in text
        yield failure(secrets.patch, stored.key, {"dta": {"a": MARKER}}, type=type, field_validation="Strict")
    yield failure(secrets.patch, stored.key, [{"op": "add", "path": "/data/b", "value": MARKER}], type="json")
    yield failure(secrets.apply, secret(namespace, stringData={"a": [MARKER]}), field_manager="test")
    yield failure(secrets.replace, {**stored.to_dict(), "data": {"a": MARKER}})
    yield failure(secrets.create, secret(namespace, "b", stringData=MARKER))
    maps = client.resource("v1", "ConfigMap")
    maps.create({"metadata": secret(namespace)["metadata"], "data": {"a": URLS[-1], "b": URLS[-2]}})
    yield failure(maps.patch, stored.key, {"data": {"port": 5432}})


def webhook_that_quotes(client: Client, namespace: str, folder: Path) -> Iterator[str]:
    def review(request: Request) -> Response:
        logging.getLogger(__name__).info("%r", request)
        if request.operation == "UPDATE":
            raise RuntimeError(f"unexpected {request.object}")
        return replace(deny(f"{MARKER} is weak: {request.old_object}"), warnings=(f"change {MARKER}",))

    def is_called() -> bool:
        try:
            secrets.create(secret(namespace, "probe"), dry_run=True)
        except ApiError as error:
            return 'admission webhook "quotes.example.com" denied the request' in error.message
        return False

    secrets = client.resource("v1", "Secret")
    stored = secrets.create(secret(namespace, "guarded"))
    configurations = client.resource("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration")
    certificate, key = self_signed(folder, "127.0.0.1")
    with AdmissionServer("127.0.0.1:0", Certificate(str(certificate), str(key)), {"/review": review}) as server:
        authority = base64.b64encode(certificate.read_bytes()).decode()
        webhook = {
            "name": "quotes.example.com",
            "clientConfig": {"url": f"https://127.0.0.1:{server.port}/review", "caBundle": authority},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"], "operations": ["*"]}],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }
        configurations.create({"metadata": {"name": namespace}, "webhooks": [webhook]})
        try:
            eventually(is_called)
            yield failure(secrets.patch, stored.key, {"metadata": {"labels": {"a": "b"}}})
            yield failure(secrets.delete, stored.key)
            yield failure(client.raw, "DELETE", f"/api/v1/namespaces/{namespace}/secrets")
        finally:
            configurations.delete(namespace)


def fake_client(folder: Path) -> Iterator[str]:
    return refused_writes(FakeClient(), "default")


def decoding(folder: Path) -> Iterator[str]:
    body, decoder = json.dumps(secret()).encode(), ObjectDecoder("v1", "Secret")
    yield failure(decoder.object, body[:50])
    yield failure(decoder.page, body)
    yield repr(decoder.event(b'{"type": "ADDED", "object": ' + body[:50]))
    yield failure(Object.from_dict(secret()).decode, msgspec.defstruct("Flags", [("data", dict[str, Literal["on"]])]))
    yield repr(Credentials("edge-1", MARKER))


class Echo(BaseHTTPRequestHandler):
    """A proxy that answers with the status in the path, and quotes the token."""

    def do_GET(self) -> None:
        text = f"unknown token {self.headers['Authorization'].split()[-1]}"
        self.send_response(int(self.path[1:]))
        self.send_header("Location", f"/login?state={MARKER}")
        self.send_header("Warning", f'299 - "{text}"')
        self.end_headers()
        self.wfile.write(text.encode())


def proxy_that_quotes(folder: Path) -> Iterator[str]:
    traces: list[object] = []
    certificate, key = self_signed(folder, "127.0.0.1")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    with HTTPServer(("127.0.0.1", 0), Echo) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        cluster = f"server: 'https://127.0.0.1:{server.server_port}', certificate-authority: {certificate}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            with Client.from_kubeconfig(
                kubeconfig(folder, cluster, f"token: {MARKER}"), on_request=traces.append
            ) as client:
                yield from [failure(client.raw, "GET", path) for path in ("/302", "/401", "/502")]
        finally:
            server.shutdown()
    assert "unknown token" in repr(traces)
    yield repr(traces)


def kubeconfig(folder: Path, cluster: str, user: str) -> Path:
    path = folder / "kubeconfig"
    path.write_text(
        "current-context: c\ncontexts: [{name: c, context: {cluster: c, user: u}}]\n"
        f"clusters: [{{name: c, cluster: {{{cluster}}}}}]\nusers: [{{name: u, user: {{{user}}}}}]"
    )
    return path


def kubeconfigs(folder: Path) -> Iterator[str]:
    def connect(cluster: str, user: str) -> None:
        with Client.from_kubeconfig(kubeconfig(folder, cluster, user)) as client:
            print(client)
            client.raw("GET", "/version")

    server = "server: 'https://127.0.0.1:1'"
    plugin = "apiVersion: client.authentication.k8s.io/v1, interactiveMode: Never"
    for user in (
        f'token: "{MARKER}',
        f'token: "{MARKER}\\nx"',
        f"token: [{MARKER}]",
        f"username: me, password: {MARKER}, token: {MARKER}",
        f"client-certificate-data: {ENCODED}, client-key-data: {MARKER}",
        f"exec: {{{plugin}, command: echo, args: [{MARKER}]}}",
        f"exec: {{{plugin}, command: 'false', args: [{MARKER}], env: [{{name: A, value: {MARKER}}}]}}",
    ):
        yield failure(connect, server, user)
    for url in (f"{scheme}me:{MARKER}{odd}@127.0.0.1:1" for scheme in ("https://", "ftp://", "") for odd in ("", "/")):
        yield failure(connect, f"server: '{url}'", "")
        yield failure(connect, f"{server}, proxy-url: '{url}'", "")


def careless_controller(folder: Path) -> Iterator[str]:
    def reconcile(key: ObjectKey, context: Context) -> None:
        context.log.info("fetching %s", URLS[-1])
        recorder.event(stored, "Warning", "Failed", URLS[-1])
        raise RuntimeError(f"cannot use {stored.to_dict()}") from OSError(URLS[-1])

    client = FakeClient()
    stored, events = client.resource("v1", "Secret").create(secret()), client.resource("v1", "Event")
    manager = Manager(client, name="test", http=None)
    controller, recorder = manager.controller("careless", ("v1", "Secret"), reconcile), manager.recorder("careless")
    with RunningManager(manager):
        eventually(lambda: controller.status().failures > 1 and events.list().items)
    yield repr(controller.status())
    yield repr([event.to_dict() for event in events.iterate()])
    yield repr(set_condition([], "Ready", False, reason="Failed", message=URLS[-1], now=""))
    yield failure(recorder.event, {"data": {"password": ENCODED}}, "Normal", "Synced", "")


def sedna_objects() -> Iterator[dict[str, Any]]:
    def resource(kind: str, name: str, **spec: Any) -> dict[str, Any]:
        return {
            "apiVersion": API_VERSION,
            "kind": kind,
            "metadata": {"name": name, "namespace": "default"},
            "spec": spec,
        }

    template = {"spec": {"nodeName": "n", "containers": [{"name": "c", "image": "worker"}]}}
    for index, url in enumerate(URLS):
        name = f"x{index}"
        yield resource("Model", name, url=url, format="pb", credentialName="missing")
        yield resource("Dataset", name, url=url, format="txt", nodeName="n", credentialName="missing")
        yield resource(
            "FederatedLearningJob",
            name,
            aggregationWorker={"model": {"name": name}, "template": template},
            trainingWorkers=[{"dataset": {"name": name}, "template": template}],
        )


def validate(folder: Path) -> Iterator[str]:
    manifests = [secret(data={"a": MARKER}), secret(stringData=[MARKER]), secret(name="A")]
    manifests += [{**next(sedna_objects()), "spec": {"url": [URLS[-1]], "format": URLS[-1]}}]
    for text in [*map(json.dumps, manifests), f"kind: Secret\nstringData: {{a: *{MARKER}}}"]:
        result = CliRunner().invoke(cli, ["validate", "-"], input=text)
        assert "mistake" in result.output
        yield result.output


def sedna_manager(folder: Path) -> Iterator[str]:
    with reserve_port() as port, LocalCluster(controllers=False) as cluster:
        address = f"127.0.0.1:{port}"
        client, objects = cluster.client, list(sedna_objects())
        for obj in [*crds(), *objects]:
            client.resource(obj["apiVersion"], obj["kind"]).create(obj)
        resources = [client.resource(API_VERSION, kind) for kind in {obj["kind"] for obj in objects}]
        options = ["--kubeconfig", cluster.kubeconfig, "--no-leader-elect", "--http", address, "--log-level=debug"]
        with subprocess.Popen([sys.executable, "-m", "pysedna", "manager", *options]) as manager:
            try:
                eventually(lambda: all("conditions" in obj["status"] for each in resources for obj in each.iterate()))
                for path in ("api/state", "metrics"):
                    with urllib.request.urlopen(f"http://{address}/{path}") as response:
                        yield response.read().decode()
            finally:
                manager.terminate()
        yield repr([obj["status"] for resource in resources for obj in resource.iterate()])
        yield repr([event.to_dict() for event in client.resource("v1", "Event").iterate()])
        yield (text := CliRunner().invoke(cli, ["status", "--kubeconfig", cluster.kubeconfig]).output)
        assert "invalid URL" in text


type Leaks = Callable[[Iterator[str]], list[str]]


@pytest.fixture
def leaks(caplog: pytest.LogCaptureFixture, capfd: pytest.CaptureFixture[str]) -> Leaks:
    """leaks(scenario) -> the lines of all output that contain the marker."""
    caplog.set_level(logging.DEBUG)

    def search(scenario: Iterator[str]) -> list[str]:
        output = "\n".join([*scenario, caplog.text, *capfd.readouterr()])
        return [line for line in output.splitlines() if MARKER in line or ENCODED in line]

    return search


@pytest.mark.parametrize(
    "scenario",
    [
        fake_client,
        decoding,
        proxy_that_quotes,
        kubeconfigs,
        careless_controller,
        validate,
        pytest.param(sedna_manager, marks=pytest.mark.slow),
    ],
)
def test_no_secret_reaches_any_output(scenario: Callable[[Path], Iterator[str]], leaks: Leaks, tmp_path: Path) -> None:
    assert leaks(scenario(tmp_path)) == []


def test_no_secret_that_a_server_quotes_reaches_any_output(
    cluster: Cluster, namespace: str, leaks: Leaks, tmp_path: Path
) -> None:
    assert leaks(refused_writes(cluster.client, namespace)) == []
    assert leaks(webhook_that_quotes(cluster.client, namespace, tmp_path)) == []
