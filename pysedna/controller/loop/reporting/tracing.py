"""The OpenTelemetry span of a reconcile. Imported only when the program has configured a tracer provider.

Each reconcile starts a new trace instead of continuing the trace of an event, because the work queue may merge several
events into one reconcile. The reconcile's span is the current span while the reconcile runs, including in its
coroutines. So the spans of requests (`informers.support.tracing`) and the user's own spans become its child spans.
"""

import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from opentelemetry.context import Context as TraceContext
from opentelemetry.trace import Span, StatusCode, Tracer

from informers import ObjectKey
from informers.support import describe_exception
from pysedna.controller.loop.attempt import Attempt
from pysedna.controller.loop.result import Ending, Result, decide


@contextmanager
def traced(
    tracer: Tracer,
    key: ObjectKey,
    attempt: Attempt,
    *,
    controller: str,
    kind: str,
) -> Iterator[Callable[[Result | Exception | None], None]]:
    """Run the block in a new trace. Yields a function that records the outcome of the reconcile."""
    attributes = {
        "pysedna.controller": controller,
        "pysedna.reconcile.id": attempt.reconcile_id,
        "k8s.object.kind": kind,
        "k8s.object.name": key.name,
        **({"k8s.namespace.name": key.namespace} if key.namespace else {}),
    }
    with tracer.start_as_current_span(
        f"reconcile {controller}",
        TraceContext(),
        attributes=attributes,
        record_exception=False,  # OpenTelemetry would record the exception without redacting secrets
        set_status_on_exception=False,
    ) as span:
        yield partial(_record_outcome, span, attempt)


def _record_outcome(span: Span, attempt: Attempt, outcome: Result | Exception | None) -> None:
    ending = decide(outcome).ending
    span.set_attribute("pysedna.reconcile.result", ending.value)
    if isinstance(outcome, Exception) and ending is Ending.ERROR and span.is_recording():
        _record_error(span, outcome, attempt)


def _record_error(span: Span, error: Exception, attempt: Attempt) -> None:
    safe = attempt.seen_secrets.redact
    name, message = type(error).__name__, safe(describe_exception(error))
    stack = safe("".join(traceback.format_exception(error)))
    span.add_event("exception", {"exception.type": name, "exception.message": message, "exception.stacktrace": stack})
    span.set_attribute("error.type", name)
    span.set_status(StatusCode.ERROR, message)
