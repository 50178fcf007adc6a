"""Exceptions of the message layer to the edge.

EdgeError
├── InsecureConnection  credentials were to be sent without encryption, or to anonymous clients
├── InvalidCredential   a Secret lacks what local controllers need to open a store
├── ListenError         the server cannot listen on its address
├── BadFrame            a peer sent something that is not a frame of the protocol
├── BadReport           a report names a location that its job does not allow, or is malformed
├── Refused             a client may not connect as the node that it names
├── CannotCheck         it is unknown whether a client may connect
└── RateLimited         a client has to connect later
"""

from __future__ import annotations

from informers import ApiError, InformersError


class EdgeError(Exception):
    """Base class of the exceptions of this package."""


class InsecureConnection(EdgeError):
    """A claim has credentials, but connections are not encrypted or not authenticated. The claim was not changed."""


class InvalidCredential(EdgeError):
    """A Secret lacks what local controllers need to open a store."""


class ListenError(EdgeError):
    """The server cannot listen on its address. `__cause__` is the OSError."""


class BadFrame(EdgeError):
    """A peer sent something that is not a frame of the protocol."""


class BadReport(EdgeError):
    """A report names a location that its job does not allow, or is malformed."""


class Refused(EdgeError):
    """A client may not connect as the node that it names."""


class CannotCheck(EdgeError):
    """It is unknown whether a client may connect, for example because the file of tokens is malformed."""


class RateLimited(EdgeError):
    """A client has to connect later."""


def is_permanent(error: InformersError) -> bool:
    """Return whether it is useless to repeat a write, because the API server rejects its content.

    A conflict, a missing permission and a kind that is not served can all end while the content stays the same.
    """
    if not isinstance(error, ApiError):
        return isinstance(error, ValueError)
    return not (error.retriable or error.status in (401, 403, 408, 409) or error.reason == "KindNotFound")
