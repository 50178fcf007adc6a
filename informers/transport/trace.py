"""`RequestTrace`: what the hook `on_request` learns about a request."""

from dataclasses import dataclass

from informers.key import ObjectKey


@dataclass(frozen=True, slots=True)
class RequestTrace:
    """One attempt of a request, for `on_request`. Never contains headers, bodies or credentials.

    `seconds` is the time from connecting until the response was read. For a watch, the measurement ends when the
    response headers have arrived.
    If there was no response, `status` is None and `error` says why. `attempt` counts from 1 within one call.
    `received_bytes` is the size of the body before it is decompressed.
    """

    method: str
    url: str
    verb: str
    resource: str
    key: ObjectKey | None
    attempt: int
    seconds: float
    status: int | None
    error: str = ""
    sent_bytes: int = 0
    received_bytes: int = 0
