"""Exceptions of the message layer to the edge.

EdgeError
├── InsecureConnection  credentials were to be sent without encryption, or to anonymous clients
├── InvalidCredential   a Secret lacks what local controllers need to open a store
├── ListenError         the server cannot listen on its address
├── BadFrame            a peer sent something that is not a frame of the protocol
├── BadReport           a report names a location that its job does not allow, or is malformed
└── Refused             a client may not connect as the node that it names
"""

from __future__ import annotations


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
