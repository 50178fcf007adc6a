"""Creates OpenTelemetry spans for requests, if the program has configured tracing.

OpenTelemetry is optional. This module uses it only if the program has already imported it, which is always the case if
the program has configured a tracer provider. Span attributes follow the semantic conventions for HTTP clients. They
never contain a header, a body, a query or the text of an error, any of which may hold a secret.
"""

import re
import sys
from functools import lru_cache
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from opentelemetry.trace import Tracer, TracerProvider

_RESOURCE_PATH = re.compile(
    r"(?P<group>/api/[^/]+|/apis/[^/]+/[^/]+)"
    # In /namespaces/NAME/status and /namespaces/NAME/finalize, NAME is the Namespace object that the request is about,
    # not the namespace of another resource. The lookahead excludes these two paths.
    r"(?P<namespace>/namespaces/[^/]+(?=/(?!status$|finalize$)))?"
    r"(?P<resource>/[^/]+)(?P<name>/[^/]+)?(?P<subresource>/[^/]+)?(?P<rest>/.*)?"
)


def configured_tracer() -> Tracer | None:
    """Return a tracer of the global tracer provider, or None if the program has not configured one."""
    get_provider = getattr(sys.modules.get("opentelemetry.trace"), "get_tracer_provider", None)
    return None if get_provider is None else _tracer_of(get_provider())


@lru_cache(maxsize=1)
def _tracer_of(provider: TracerProvider) -> Tracer | None:
    from opentelemetry.trace import NoOpTracerProvider, ProxyTracerProvider

    return None if isinstance(provider, NoOpTracerProvider | ProxyTracerProvider) else provider.get_tracer("pysedna")


def current_ids() -> dict[str, str]:
    """Return the `trace_id` and `span_id` of the current span for a log record, or {} if the span is not sampled."""
    if configured_tracer() is None:
        return {}
    from opentelemetry.trace import get_current_span

    span = get_current_span().get_span_context()
    return {"trace_id": f"{span.trace_id:032x}", "span_id": f"{span.span_id:016x}"} if span.trace_flags.sampled else {}


def url_template(path: str) -> str | None:
    """Return a resource path with placeholders for the namespace and the name, or None for any other path."""
    if (match := _RESOURCE_PATH.fullmatch(path)) is None:
        return None
    placeholders = {"namespace": "/namespaces/{namespace}", "name": "/{name}", "rest": "/{path}"}
    return "".join(placeholders.get(part, text) for part, text in match.groupdict().items() if text)


def start_request_span(method: str, server: str, path: str, attempt: int) -> RequestSpan | None:
    """Start the span of one attempt of a request, as a child of the current span. `attempt` counts from 1.

    If there is no current span, no span is started and the result is None. Background requests, such as the watches of
    caches and the renewals of a Lease, have no current span, so they do not create traces.
    """
    if (tracer := configured_tracer()) is None:
        return None
    from opentelemetry.trace import get_current_span

    in_span = get_current_span().get_span_context().is_valid
    return RequestSpan(tracer, method, server, path, attempt) if in_span else None


class RequestSpan:
    """A client span. Send `headers` with the request, so that the server can continue the trace, then call `end`."""

    def __init__(self, tracer: Tracer, method: str, server: str, path: str, attempt: int) -> None:
        from opentelemetry.propagate import inject
        from opentelemetry.trace import SpanKind, set_span_in_context

        address, path = urlsplit(server), path.partition("?")[0]
        attributes: dict[str, str | int] = {
            "http.request.method": method,
            "server.address": address.hostname or "",
            "server.port": address.port or (443 if address.scheme == "https" else 80),
            "url.full": server + path,
        }
        if template := url_template(path):
            attributes["url.template"] = template
        if attempt > 1:
            attributes["http.request.resend_count"] = attempt - 1
        name = f"{method} {template}" if template else method
        self._span = tracer.start_span(name, kind=SpanKind.CLIENT, attributes=attributes)
        self.headers: dict[str, str] = {}
        inject(self.headers, set_span_in_context(self._span))

    def end(self, status: int | None, error: Exception | None) -> None:
        """End the span. `status` is the HTTP status code of the response, or None if there was no response."""
        from opentelemetry.trace import StatusCode

        if status is not None:
            self._span.set_attribute("http.response.status_code", status)
        if error is not None:
            self._span.set_attribute("error.type", str(status) if status and status >= 400 else type(error).__name__)
            self._span.set_status(StatusCode.ERROR)
        self._span.end()
