"""Exports the traces of `pysedna run` and `pysedna manager` if the environment names an OTLP endpoint.

The OpenTelemetry SDK reads all other `OTEL_*` variables itself, such as those for headers, certificates and sampling.
A platform might set the `OTEL_*` variables in every pod, even if the operator in a pod cannot export traces. Such an
operator must still run. So if traces cannot be exported, the manager logs a warning and runs without traces.
"""

import logging
import os
from collections.abc import Iterator
from contextlib import contextmanager

_log = logging.getLogger(__name__)
_PROTOCOL = "http/protobuf"


@contextmanager
def export_traces(service: str) -> Iterator[None]:
    """Export spans while the block runs, and flush the remaining spans when it ends.

    Does nothing if the program has configured its own tracer provider.

    :param service: the default value of the resource attribute `service.name`
    """
    if not _should_export():
        yield
        return
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
    from opentelemetry.sdk.resources import OTELResourceDetector, Resource
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor
    from opentelemetry.trace import set_tracer_provider

    resource = Resource.create({"service.name": service}).merge(OTELResourceDetector().detect())
    # Shut the provider down ourselves. Its atexit handler would not run in the processes that --reload starts.
    provider = TracerProvider(resource=resource, shutdown_on_exit=False)
    provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
    set_tracer_provider(provider)
    try:
        yield
    finally:
        provider.shutdown()


def _should_export() -> bool:
    from informers.support import MissingExtraError, configured_tracer, needs_extra

    exporter = os.environ.get("OTEL_TRACES_EXPORTER") or "otlp"
    if not _otlp_setting("ENDPOINT") or exporter == "none" or configured_tracer() is not None:
        return False
    protocol = _otlp_setting("PROTOCOL") or _PROTOCOL
    if (exporter, protocol) != ("otlp", _PROTOCOL):
        _log.warning("traces are not exported: expected otlp over %s, got %s over %s", _PROTOCOL, exporter, protocol)
        return False
    try:
        with needs_extra("tracing", "the exporter"):
            import opentelemetry.exporter.otlp.proto.http.trace_exporter  # noqa: F401
    except MissingExtraError as error:
        _log.warning("traces are not exported: %s", error)
        return False
    return True


def _otlp_setting(name: str) -> str | None:
    return os.environ.get(f"OTEL_EXPORTER_OTLP_TRACES_{name}") or os.environ.get(f"OTEL_EXPORTER_OTLP_{name}")
