"""Translates the exceptions of sockets, TLS, http.client and urllib3 into the errors of this package.

Messages name the address and the reason; the original exception is the cause.
"""

from __future__ import annotations

import errno
import http.client
import socket
import ssl
from collections.abc import Iterator

from urllib3 import exceptions as u3

from informers.errors import (
    ConnectionRefused,
    ConnectionReset,
    DnsError,
    MalformedResponseError,
    RequestError,
    RequestTimeout,
    TlsError,
    TransportError,
)
from informers.key import ObjectKey
from informers.transport.connection import Exchange

_CUT = (ssl.SSLEOFError, ssl.SSLZeroReturnError)
"""Raised by TLS when the peer closes the connection, even during the handshake; no sign of a certificate problem."""


def translate(
    raised: BaseException,
    exchange: Exchange,
    address: str,
    verb: str,
    resource: str,
    key: ObjectKey | None,
    *,
    is_write: bool,
) -> RequestError:
    """Return the error for `raised`, the exception that ended `exchange`."""
    chain = list(_chain(raised))
    maybe_applied = is_write and exchange.sent and not _is_client_refused(chain)
    if not isinstance(raised, TransportError) and _is_garbage(chain):
        return MalformedResponseError(
            f"{address}: the server at this address does not speak HTTP: {_text(chain[-1])}",
            verb=verb,
            resource=resource,
            key=key,
            maybe_applied=maybe_applied,
        )
    child, text = _classify(chain, exchange)
    proxy = "proxy error: " if any(isinstance(cause, u3.ProxyError) for cause in chain) else ""
    return child(
        f"{address}: {proxy}{text}",
        address=address,
        verb=verb,
        resource=resource,
        key=key,
        maybe_applied=maybe_applied,
    )


def unexpected_response(status: int, location: str, address: str) -> MalformedResponseError:
    """Return the error for a response that is neither a success nor an API error."""
    what = f"redirect to {location}, redirects are not followed" if location else "expected a response of an API server"
    return MalformedResponseError(f"{address}: unexpected status {status}: {what}")


def _chain(error: BaseException | None) -> Iterator[BaseException]:
    """Yield the exception and all exceptions it refers to: causes, contexts, and the arguments that urllib3 passes."""
    seen: set[int] = set()
    waiting = [error]
    while waiting:
        cause = waiting.pop(0)
        if cause is None or id(cause) in seen:
            continue
        seen.add(id(cause))
        yield cause
        waiting += [arg for arg in cause.args if isinstance(arg, BaseException)]
        waiting += [getattr(cause, "original_error", None), cause.__cause__, cause.__context__]


def _is_garbage(chain: list[BaseException]) -> bool:
    """Whether the response was not HTTP. http.client also reports a closed connection as a bad status line."""
    kinds = (http.client.BadStatusLine, http.client.LineTooLong, http.client.UnknownProtocol, u3.HeaderParsingError)
    return any(isinstance(cause, kinds) and not isinstance(cause, http.client.RemoteDisconnected) for cause in chain)


def _classify(chain: list[BaseException], exchange: Exchange) -> tuple[type[TransportError], str]:
    for cause in chain:
        if isinstance(cause, u3.NameResolutionError | socket.gaierror):
            return DnsError, f"cannot resolve the host name: {_text(_last(chain, socket.gaierror))}"
        if isinstance(cause, ConnectionRefusedError):
            return ConnectionRefused, "connection refused"
    if any(_is_timeout(cause) for cause in chain):
        return RequestTimeout, f"timed out {_stage(exchange)}"
    if not exchange.connected:
        refused = [cause for cause in chain if isinstance(cause, ssl.SSLError) and not isinstance(cause, _CUT)]
        if refused:
            return TlsError, f"TLS handshake failed: {_text(refused[-1])}"
        cut = [cause for cause in chain if isinstance(cause, (ConnectionError, *_CUT))]
        if cut:
            return ConnectionRefused, f"connection lost {_stage(exchange)}: {_text(cut[-1])}"
        if any(isinstance(cause, u3.SSLError) for cause in chain):
            return TlsError, f"TLS handshake failed: {_text(_last(chain, u3.SSLError))}"
        if any(isinstance(cause, OSError) for cause in chain):
            return ConnectionRefused, f"cannot connect: {_text(_last(chain, OSError))}"
    if _is_client_refused(chain):
        return TlsError, f"the server rejected the client certificate: {_text(_last(chain, ssl.SSLError))}"
    resets = (OSError, u3.ProtocolError, http.client.HTTPException, u3.IncompleteRead, ssl.SSLError)
    if any(isinstance(cause, resets) for cause in chain):
        return ConnectionReset, f"connection lost {_stage(exchange)}: {_text(chain[-1])}"
    return TransportError, f"{type(chain[0]).__name__}: {chain[0]}"


def _is_client_refused(chain: list[BaseException]) -> bool:
    """Whether the server rejected the client's certificate.

    With TLS 1.3 the client learns that after it has sent the request, which the server has not read.
    """
    reasons = [cause.reason or "" for cause in chain if isinstance(cause, ssl.SSLError)]
    return any("_ALERT_" in reason and ("CERTIFICATE" in reason or "UNKNOWN_CA" in reason) for reason in reasons)


def _is_timeout(error: BaseException) -> bool:
    # urllib3's NewConnectionError is a TimeoutError, even for an unreachable host
    return isinstance(error, TimeoutError | u3.TimeoutError) and not isinstance(error, u3.NewConnectionError)


def _stage(exchange: Exchange) -> str:
    if not exchange.sent:
        return "while connecting"
    return "while reading the response" if exchange.answered else "while waiting for the response"


def _last(chain: list[BaseException], kind: type[BaseException]) -> BaseException:
    return next((cause for cause in reversed(chain) if isinstance(cause, kind)), chain[-1])


def _text(error: BaseException) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"certificate verification failed: {error.verify_message}"
    if isinstance(error, OSError) and error.strerror:
        name = (
            errno.errorcode.get(error.errno or 0, "") if not isinstance(error, ssl.SSLError | socket.gaierror) else ""
        )
        return f"{error.strerror} ({name})" if name else error.strerror
    return str(error) or type(error).__name__
