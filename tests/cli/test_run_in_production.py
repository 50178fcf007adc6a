"""`pysedna run` as a Deployment runs it: the election, JSON logs, metrics and traces of a real process."""

import base64
import json
import os
import re
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import IO
from unittest.mock import ANY

import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Status
from prometheus_client.parser import text_string_to_metric_families

from pysedna.cli.operator.run import lease_name
from pysedna.testing.cluster import LocalCluster
from tests.support.http import http_get
from tests.support.waiting import TIMEOUT
from tests.test_extras import WITHOUT_EXTRAS

pytestmark = pytest.mark.parametrize("cluster", ["embedded"], indirect=True)

LEASE = ("coordination.k8s.io/v1", "Lease")
PASSWORD = "correct-horse"
CONTROLLERS = """
import base64
import logging
from prometheus_client import Counter
from pysedna.controller import TerminalError

SECRET = ("v1", "Secret")
LOGINS = Counter("logins", "A metric of the user")

def read(key, context):
    context.client.resource(SECRET).get(key)
    logging.getLogger("mine").info("has read it")

async def fail(key, context):
    secret = await context.async_client.resource(SECRET).get(key)
    context.log.info("about to fail")
    raise TerminalError(f"cannot log in with {base64.b64decode(secret['data']['password']).decode()}")

def setup(manager):
    manager.webhook(SECRET, validate=lambda new, old: None)
    manager.controller("read", SECRET, read)
    manager.controller("fail", SECRET, fail)
"""


@pytest.fixture
def arguments(cluster: LocalCluster, namespace: str, tmp_path: Path) -> list[str]:
    """The arguments for two controllers of one Secret."""
    data = {"password": base64.b64encode(PASSWORD.encode()).decode()}
    cluster.client.resource("v1", "Secret").create({"metadata": {"name": "a", "namespace": namespace}, "data": data})
    lease = {"metadata": {"name": lease_name("log-in", [namespace]), "namespace": namespace}}
    cluster.client.resource(LEASE).create(lease)  # a missing one would delay the start
    file = tmp_path / "log_in.py"
    file.write_text(CONTROLLERS)
    namespaces = [f"--namespace={namespace}", f"--lease-namespace={namespace}"]
    return ["run", str(file), f"--kubeconfig={cluster.kubeconfig}", *namespaces, "--no-webhooks"]


@contextmanager
def running(arguments: list[str], *, before: str = "", **environment: str) -> Iterator[IO[str]]:
    """Yield the log of the command, which ends on SIGTERM. `before`: Python code that runs first."""
    command = [sys.executable, "-c", f"{before}\nimport pysedna.cli; pysedna.cli.main()", *arguments]
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("OTEL_")}
    with subprocess.Popen(command, env=inherited | environment, stderr=subprocess.PIPE, text=True) as process:
        assert process.stderr is not None
        try:
            yield process.stderr
        finally:
            process.terminate()
            rest = process.communicate(timeout=TIMEOUT)[1]
    assert process.returncode == 0, rest


def lines_with(log: IO[str], *texts: str) -> list[str]:
    """Read the log until each text has appeared, in any order, and return the first line with each."""
    found: dict[str, str] = {}
    for line in log:
        found = {text: line for text in texts if text in line} | found
        if len(found) == len(texts):
            break
    return [found[text] for text in texts]


def test_the_base_install_elects_a_leader_and_logs_json(cluster, namespace, arguments, tmp_path):
    (tmp_path / "options.yaml").write_text("logFormat: json\nidentity: first\n")
    arguments += ["--config", str(tmp_path / "options.yaml")]
    with running(arguments, before=WITHOUT_EXTRAS, OTEL_EXPORTER_OTLP_ENDPOINT="http://127.0.0.1:1") as log:
        warning, failure = map(json.loads, lines_with(log, "traces are not exported", "reconcile failed"))
        [lease] = cluster.client.resource(LEASE).list(namespace=namespace).items
    assert lease["spec"]["holderIdentity"] == "first"
    assert "pip install 'pysedna[tracing]==" in warning["message"]
    assert (failure["level"], failure["controller"], failure["key"]) == ("ERROR", "fail", f"{namespace}/a")
    assert "trace_id" not in failure


def test_the_duration_of_watches_can_be_set(arguments):
    report = """
import sys
from informers.rest.http_backend import HttpBackend
watch = HttpBackend.watch
def report(backend, request, *arguments, **options):
    sys.stderr.write(f"watching {request.info.kind} for {request.query['timeoutSeconds']}\\n")
    return watch(backend, request, *arguments, **options)
HttpBackend.watch = report
"""
    with running([*arguments, "--watch-timeout=300"], before=report) as log:
        (line,) = lines_with(log, "watching Secret")
    assert 200 <= int(line.split()[-1]) <= 300


PLAIN_OPERATOR = """
def setup(manager):
    manager.controller("read", ("v1", "Secret"), lambda key, context: context.log.info("has read it"))
"""
UNUSED_BY_A_PLAIN_OPERATOR = {
    *("aiohttp", "asyncio", "cryptography", "hypothesis", "jsonschema", "kubernetes"),
    *("lightkube", "multiprocessing", "opentelemetry", "pydantic", "re2", "rich", "wsproto"),
    *("pysedna.admission", "pysedna.controller.clusters.members", "pysedna.controller.diff", "pysedna.sedna"),
    *("pysedna.testing", "pysedna.cli.cluster", "pysedna.cli.operator.new", "pysedna.cli.qrm", "pysedna.cli.sedna"),
}


def test_a_start_imports_no_heavy_module_that_the_operator_does_not_use(arguments, tmp_path):
    Path(arguments[1]).write_text(PLAIN_OPERATOR)
    modules = tmp_path / "modules"
    write = f"pathlib.Path({str(modules)!r}).write_text(' '.join(sys.modules))"
    save = f"import atexit, pathlib, sys; atexit.register(lambda: {write})"
    with running(arguments, before=save) as log:
        lines_with(log, "has read it")
    assert UNUSED_BY_A_PLAIN_OPERATOR.intersection(modules.read_text().split()) == set()


CONTROLLER, QUEUE = {"controller": "read"}, {"name": "read", "controller": "read"}
WEBHOOK, REQUEST = {"webhook": "/validate--v1-secret"}, {"verb": "GET", "host": ANY}
# As in controller-runtime 0.25. These include all that the dashboards of kubebuilder query.
SERIES = [
    *(
        ("controller_runtime_reconcile_total", {**CONTROLLER, "result": result})
        for result in ("success", "error", "requeue", "requeue_after")
    ),
    ("controller_runtime_reconcile_errors_total", CONTROLLER),
    ("controller_runtime_terminal_reconcile_errors_total", CONTROLLER),
    ("controller_runtime_reconcile_panics_total", CONTROLLER),
    ("controller_runtime_reconcile_timeouts_total", CONTROLLER),
    ("controller_runtime_max_concurrent_reconciles", CONTROLLER),
    ("controller_runtime_active_workers", CONTROLLER),
    ("controller_runtime_webhook_requests_total", {**WEBHOOK, "code": "200"}),
    ("controller_runtime_webhook_requests_in_flight", WEBHOOK),
    ("controller_runtime_webhook_panics_total", {}),
    ("workqueue_depth", QUEUE),
    ("workqueue_adds_total", QUEUE),
    ("workqueue_retries_total", QUEUE),
    ("workqueue_unfinished_work_seconds", QUEUE),
    ("workqueue_longest_running_processor_seconds", QUEUE),
    ("logins_total", {}),
    ("rest_client_requests_total", {"code": "200", "method": "GET", "host": ANY}),
    *(
        (f"process_{name}", {})
        for name in ("cpu_seconds_total", "resident_memory_bytes", "start_time_seconds", "open_fds", "max_fds")
        if sys.platform == "linux"
    ),
]
HISTOGRAMS = [  # name, labels, and the number of finite buckets with the first and the last one
    ("controller_runtime_reconcile_time_seconds", CONTROLLER, (40, 0.005, 60)),
    ("controller_runtime_webhook_latency_seconds", WEBHOOK, (12, 1e-8, 1000)),
    ("workqueue_queue_duration_seconds", QUEUE, (12, 1e-8, 1000)),
    ("workqueue_work_duration_seconds", QUEUE, (12, 1e-8, 1000)),
    ("rest_client_request_duration_seconds", REQUEST, (12, 0.005, 60)),
    ("rest_client_request_size_bytes", REQUEST, (11, 64, 2**24)),
    ("rest_client_response_size_bytes", REQUEST, (11, 64, 2**24)),
]


@pytest.mark.slow
def test_the_metrics_have_the_names_labels_and_buckets_of_controller_runtime(arguments, namespace, issue, tmp_path):
    for source, name in zip(issue("webhook"), ("tls.crt", "tls.key"), strict=True):
        shutil.copy(source, tmp_path / name)
    arguments += ["--webhooks", f"--webhook-cert-dir={tmp_path}", "--webhook-address=127.0.0.1:0"]
    with running(arguments) as log:
        started, _ = lines_with(log, "is running, see", "has read it")
        _, text = http_get(re.findall(r"http://\S+/", started)[0] + "metrics")
    found = [sample[:2] for family in text_string_to_metric_families(text) for sample in family.samples]

    leader = ("leader_election_master_status", {"name": lease_name("log-in", [namespace])})
    assert [series for series in (*SERIES, leader) if series not in found] == []
    for name, labels, expected in HISTOGRAMS:
        *bounds, _ = (float(series[1]["le"]) for series in found if series == (f"{name}_bucket", {**labels, "le": ANY}))
        assert (len(bounds), bounds[0], bounds[-1]) == expected, name


@pytest.fixture
def collector() -> Iterator[tuple[str, ExportTraceServiceRequest]]:
    """The URL of an OTLP receiver, and all that it has received."""
    received = ExportTraceServiceRequest()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            received.MergeFromString(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}", received
        server.shutdown()
        thread.join()


def attributes(message) -> dict[str, str]:
    return {attribute.key: attribute.value.string_value for attribute in message.attributes}


@pytest.mark.slow
@pytest.mark.parametrize(("log_format", "pattern"), [("json", '"trace_id":"{}"'), ("text", " trace_id={}\n")])
def test_each_reconcile_is_a_trace_with_its_requests_and_log_lines(
    arguments, namespace, collector, log_format, pattern
):
    url, received = collector
    with running([*arguments, f"--log-format={log_format}"], OTEL_EXPORTER_OTLP_ENDPOINT=url, no_proxy="*") as log:
        own_line, *failure_lines = lines_with(log, "has read it", "about to fail", "reconcile failed")

    assert attributes(received.resource_spans[0].resource)["service.name"] == "log-in"
    spans = [span for batch in received.resource_spans for scope in batch.scope_spans for span in scope.spans]
    failed, read = sorted((span for span in spans if not span.parent_span_id), key=lambda span: span.name)
    for root, controller, result, lines in (
        (read, "read", "success", [own_line]),
        (failed, "fail", "error", failure_lines),
    ):
        assert root.name == f"reconcile {controller}"
        expected = {
            "pysedna.controller": controller,
            "pysedna.reconcile.result": result,
            "k8s.object.kind": "Secret",
            "k8s.namespace.name": namespace,
            "k8s.object.name": "a",
        }
        assert attributes(root).items() >= expected.items()
        children = [span.name for span in spans if span.parent_span_id == root.span_id]
        assert children == ["GET /api/v1/namespaces/{namespace}/secrets/{name}"]
        assert all(pattern.format(root.trace_id.hex()) in line for line in lines)

    assert (read.status.code, failed.status.code) == (Status.STATUS_CODE_UNSET, Status.STATUS_CODE_ERROR)
    assert failed.status.message == "TerminalError: cannot log in with [redacted]"
    assert "log_in.py" in attributes(failed.events[0])["exception.stacktrace"]
    assert PASSWORD not in str(received)
