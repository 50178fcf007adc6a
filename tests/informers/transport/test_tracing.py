"""The OpenTelemetry spans of requests."""

import threading

import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from informers import ForbiddenError, TransportError
from informers.support.tracing import configured_tracer, url_template


@pytest.fixture
def spans(monkeypatch):
    """Returns the spans that have ended. The global provider can be set only once, so its getter is replaced."""
    exporter, provider = InMemorySpanExporter(), TracerProvider(shutdown_on_exit=False)
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    # A cluster that other tests share may run controllers in this process, and their spans are not wanted here.
    thread, other = threading.current_thread(), trace.NoOpTracerProvider()
    monkeypatch.setattr(
        trace, "get_tracer_provider", lambda: provider if threading.current_thread() is thread else other
    )
    return exporter.get_finished_spans


@pytest.fixture
def parent(spans):
    with configured_tracer().start_as_current_span("parent") as span:
        yield span


@pytest.mark.parametrize(
    ("path", "template"),
    [
        ("/api/v1/pods", "/api/v1/pods"),
        ("/api/v1/nodes/a", "/api/v1/nodes/{name}"),
        ("/api/v1/namespaces/a", "/api/v1/namespaces/{name}"),
        ("/api/v1/namespaces/a/finalize", "/api/v1/namespaces/{name}/finalize"),
        ("/api/v1/namespaces/a/pods", "/api/v1/namespaces/{namespace}/pods"),
        ("/apis/batch/v1/namespaces/a/jobs/b/status", "/apis/batch/v1/namespaces/{namespace}/jobs/{name}/status"),
        ("/api/v1/nodes/a/proxy/b/c", "/api/v1/nodes/{name}/proxy/{path}"),
        ("/apis/batch/v1", None),
        ("/healthz", None),
    ],
)
def test_the_name_of_a_span_does_not_depend_on_the_object(path, template):
    assert url_template(path) == template


def test_without_a_provider_there_is_no_tracer():
    assert configured_tracer() is None


def test_each_attempt_is_a_child_span_that_the_server_can_continue(serve, connect, spans, parent):
    statuses = iter([429, 200])
    server = serve(lambda connection, request: connection.answer({}, next(statuses), headers="Retry-After: 0\r\n"))
    connect(server).raw("GET", "/api/v1/nodes/a")

    common = {
        "http.request.method": "GET",
        "server.address": "127.0.0.1",
        "server.port": server.port,
        "url.full": f"{server.url}/api/v1/nodes/a",
        "url.template": "/api/v1/nodes/{name}",
    }
    assert [(span.status.status_code.name, span.attributes) for span in spans()] == [
        ("ERROR", {**common, "http.response.status_code": 429, "error.type": "429"}),
        ("UNSET", {**common, "http.response.status_code": 200, "http.request.resend_count": 1}),
    ]
    for span, request in zip(spans(), server.asked, strict=True):
        assert (span.name, span.kind.name, span.parent) == ("GET /api/v1/nodes/{name}", "CLIENT", parent.context)
        assert request.headers["traceparent"].startswith(f"00-{span.context.trace_id:032x}-{span.context.span_id:016x}")


def test_a_request_without_a_response_has_the_type_of_its_error(serve, connect, spans, parent):
    with pytest.raises(TransportError):
        connect(serve(lambda connection, request: connection.reset())).raw("GET", "/version")
    [span] = spans()
    assert (span.name, span.attributes["error.type"]) == ("GET", "ConnectionReset")
    assert "http.response.status_code" not in span.attributes


def test_a_span_has_no_credentials_query_or_body(serve, connect, spans, parent):
    server = serve(lambda connection, request: connection.answer(b"refused hunter2", 403))
    secrets = {"query": {"note": "hunter2"}, "headers": {"Authorization": "Bearer hunter2"}, "body": b'"hunter2"'}
    with pytest.raises(ForbiddenError):
        connect(server).raw("POST", "/api/v1/nodes", **secrets)
    [span] = spans()
    assert "hunter2" not in span.to_json()


def test_the_span_of_a_watch_ends_when_the_watch_is_open(serve, connect, spans, parent):
    server = serve(lambda connection, request: (connection.start_chunks(), connection.wait_for_end()))
    with connect(server).resource("v1", "Node").watch(resource_version="1"):
        assert spans()[-1].name == "GET /api/v1/nodes"


def test_a_request_outside_a_span_starts_no_trace(serve, connect, spans):
    server = serve(lambda connection, request: connection.answer({}))
    connect(server).raw("GET", "/version")
    assert not spans()
    assert "traceparent" not in server.asked[0].headers
