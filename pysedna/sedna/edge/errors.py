"""Exceptions of the message layer between the manager and the edge nodes.

EdgeError
├── InsecureConnection  credentials would have been sent without encryption, or to unauthenticated clients
├── InvalidCredential   a Secret lacks a setting that local controllers need to access S3 storage
├── ListenError         the server cannot listen on its address
├── BadFrame            a peer sent a message that does not follow the local controllers' protocol
├── BadReport           a report is malformed, or contains a path or URL that its job does not allow
├── Rejected            a client sent the name of a node, but could not prove that it is that node
├── CannotCheck         the authentication of a client could not be completed
└── RateLimited         a client exceeded a rate limit and has to connect again later
"""

from informers import ApiError, InformersError


class EdgeError(Exception):
    """Base class of the exceptions of this package."""


class InsecureConnection(EdgeError):
    """An object for a node contains credentials, but the connections to the nodes are unencrypted or unauthenticated.

    `EdgeSink.claim` raises this error. The failed call changes nothing, so the objects that an earlier call declared
    for the job or Dataset remain desired.
    """


class InvalidCredential(EdgeError):
    """A Secret lacks a setting that local controllers need to access S3 storage."""


class ListenError(EdgeError):
    """The server cannot listen on its address. `__cause__` is the OSError."""


class BadFrame(EdgeError):
    """A peer sent a message that does not follow the protocol of Sedna's local controllers."""


class BadReport(EdgeError):
    """A report is malformed, or contains a path or URL that its job does not allow."""


class Rejected(EdgeError):
    """A client sent the name of a node, but could not prove that it is that node."""


class CannotCheck(EdgeError):
    """The authentication of a client could not be completed, for example because the token file is malformed."""


class RateLimited(EdgeError):
    """A client exceeded a rate limit and has to connect again later."""


def is_permanent(error: InformersError) -> bool:
    """Return whether retrying a failed write is useless because the content of the request is invalid.

    An error is not permanent if the same request might succeed later. Examples are a conflict, a missing permission,
    a denial by admission control, and a kind that the API server does not serve.
    """
    if not isinstance(error, ApiError):
        return isinstance(error, ValueError)
    if error.denied:
        return False
    return not (error.retriable or error.status in (401, 403, 408, 409) or error.reason == "KindNotFound")
