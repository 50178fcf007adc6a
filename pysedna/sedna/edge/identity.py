"""Checks that a client is the local controller of the node that it names.

A local controller sends the text of its environment variable NODENAME in the header `Node-Name`, and uses the variable
for nothing else. So NODENAME can be "edge1 TOKEN". A local controller cannot use TLS, but a tunnel on its node can, and
present a client certificate for the node.
"""

from __future__ import annotations

import hmac
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

from informers import Client
from informers.redaction import redact
from pysedna.sedna.edge.errors import Refused

_NAME = re.compile(r"(?=.{1,253}$)[a-z0-9]([a-z0-9.-]*[a-z0-9])?")
_NODE_OF_TOKEN = "authentication.kubernetes.io/node-name"


@dataclass(frozen=True, slots=True)
class Credentials:
    """What a client presents. `certificate` is None if TLS has not verified one (see `ssl.SSLSocket.getpeercert`)."""

    node: str
    token: str = field(default="", repr=False)
    certificate: Mapping[str, Any] | None = None

    @classmethod
    def of(cls, header: str, certificate: Mapping[str, Any] | None) -> Credentials:
        """Read the header `Node-Name`. Raises Refused if it names no node."""
        node, _, token = header.strip().partition(" ")
        if not _NAME.fullmatch(node):
            raise Refused(f"Node-Name: expected the name of a node, got {node[:253]!r}")
        return cls(node, token.strip(), certificate or None)


class Identity(Protocol):
    """A way to check clients."""

    def check(self, credentials: Credentials) -> None:
        """Raise Refused if the client is not the node that it names. May block; called from several threads."""


class AnyClient:
    """Accepts every client as any node, as upstream's manager does."""

    def check(self, credentials: Credentials) -> None:
        """Accept the client."""


@dataclass(frozen=True, slots=True)
class ClientCertificates:
    """Accepts clients whose certificate has the node's name, or `system:node:NAME`, as common name."""

    def check(self, credentials: Credentials) -> None:
        """See `Identity.check`."""
        subject = dict(pair for part in (credentials.certificate or {}).get("subject", ()) for pair in part)
        if subject.get("commonName") not in (credentials.node, f"system:node:{credentials.node}"):
            raise Refused(f"{credentials.node}: the client's certificate is for {subject.get('commonName')!r}")


@dataclass(frozen=True, slots=True)
class NodeTokens:
    """Accepts clients that present the token of their node."""

    tokens: Mapping[str, str]

    def check(self, credentials: Credentials) -> None:
        """See `Identity.check`."""
        expected = self.tokens.get(credentials.node, "")
        if not expected or not hmac.compare_digest(expected.encode(), credentials.token.encode()):
            raise Refused(f"{credentials.node}: missing or wrong token")


@dataclass(frozen=True, slots=True)
class ServiceAccountTokens:
    """Accepts clients that present a token of the service account `namespace:name`, made for a pod on their node.

    The API server checks the token. Other service accounts are refused, because every pod on a node can get a token
    that names the node.
    """

    client: Client
    account: str

    def check(self, credentials: Credentials) -> None:
        """See `Identity.check`. Raises errors of the client too."""
        if not credentials.token:
            raise Refused(f"{credentials.node}: no token after the node's name")
        review = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenReview",
            "spec": {"token": credentials.token},
        }
        answer = self.client.raw(
            "POST",
            "/apis/authentication.k8s.io/v1/tokenreviews",
            body=json.dumps(review).encode(),
            headers={"Content-Type": "application/json"},
            timeout=5.0,
        )
        status = json.loads(answer).get("status") or {}
        if not status.get("authenticated"):
            reason = redact(status.get("error") or "not authenticated", [credentials.token])
            raise Refused(f"{credentials.node}: invalid token: {reason}")
        user = status.get("user") or {}
        if user.get("username") != f"system:serviceaccount:{self.account}":
            raise Refused(f"{credentials.node}: the token is for {user.get('username')!r}, not for {self.account}")
        nodes = (user.get("extra") or {}).get(_NODE_OF_TOKEN)
        if nodes != [credentials.node]:
            raise Refused(f"{credentials.node}: the token is for a pod on {nodes}")
