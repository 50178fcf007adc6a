"""Translates the exceptions of sockets, TLS, proxies and the HTTP parser into the errors of this package.

The message of each error names the address and the reason. The original exception becomes the error's cause.
"""

import errno
import socket
import ssl
from collections.abc import Iterator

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
from informers.transport.dialer import ProxyError
from informers.transport.exchange import Exchange
from informers.transport.http11 import InvalidBody, InvalidResponse

_CUT = (ssl.SSLEOFError, ssl.SSLZeroReturnError)
"""The errors that TLS raises when the peer closes the connection.

They do not indicate a certificate problem, even if they occur during the handshake.
"""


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
    """Translate the exception `raised` into a `RequestError`. `exchange` records how far the failed request got."""
    chain = list(_chain(raised))
    maybe_applied = is_write and exchange.sent and not _is_client_rejected(chain)
    if isinstance(raised, InvalidResponse):
        return MalformedResponseError(
            f"{address}: the server at this address does not speak HTTP: {raised}",
            verb=verb,
            resource=resource,
            key=key,
            maybe_applied=maybe_applied,
        )
    child, text = _classify(chain, exchange)
    proxy = "proxy error: " if isinstance(raised, ProxyError) else ""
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
    """Yield the exception and its causes."""
    while error is not None:
        yield error
        error = error.__cause__


def _classify(chain: list[BaseException], exchange: Exchange) -> tuple[type[TransportError], str]:
    reason = chain[-1]
    if lookup := next((cause for cause in chain if isinstance(cause, socket.gaierror)), None):
        return DnsError, f"cannot resolve the host name: {_text(lookup)}"
    if isinstance(reason, ConnectionRefusedError):
        return ConnectionRefused, "connection refused"
    if isinstance(reason, TimeoutError):
        return RequestTimeout, f"timed out {_stage(exchange)}"
    if not exchange.connected:
        if isinstance(reason, (ConnectionError, *_CUT)):
            return ConnectionRefused, f"connection lost {_stage(exchange)}: {_text(reason)}"
        if isinstance(reason, ssl.SSLError):
            return TlsError, f"TLS handshake failed: {_text(reason)}"
        if isinstance(reason, OSError):
            return ConnectionRefused, f"cannot connect: {_text(reason)}"
    if _is_client_rejected(chain):
        return TlsError, f"the server rejected the client certificate: {_text(reason)}"
    if isinstance(reason, OSError | InvalidBody):
        return ConnectionReset, f"connection lost {_stage(exchange)}: {_text(reason)}"
    return TransportError, f"{type(chain[0]).__name__}: {chain[0]}"


def _is_client_rejected(chain: list[BaseException]) -> bool:
    """Return whether the server rejected the client's certificate.

    With TLS 1.3, the client learns of the rejection only after it has sent its request. A request that was sent might
    normally have taken effect. After a rejected certificate it cannot have, because the server never reads the request.
    """
    reasons = [cause.reason or "" for cause in chain if isinstance(cause, ssl.SSLError)]
    return any("_ALERT_" in reason and ("CERTIFICATE" in reason or "UNKNOWN_CA" in reason) for reason in reasons)


def _stage(exchange: Exchange) -> str:
    if not exchange.sent:
        return "while connecting"
    return "while reading the response" if exchange.answered else "while waiting for the response"


def _text(error: BaseException) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"certificate verification failed: {error.verify_message}"
    if isinstance(error, OSError) and error.strerror:
        name = (
            errno.errorcode.get(error.errno or 0, "") if not isinstance(error, ssl.SSLError | socket.gaierror) else ""
        )
        return f"{error.strerror} ({name})" if name else error.strerror
    return str(error) or type(error).__name__
