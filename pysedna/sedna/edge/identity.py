"""Verifies that a client really is the local controller of the node that it claims to be.

A local controller sends the value of its environment variable NODENAME in the `Node-Name` header, and uses the variable
for nothing else. So NODENAME can also carry a token, as in "edge1 TOKEN". A local controller cannot use TLS itself, but
it can connect through a proxy on its node (a tunnel) that uses TLS and presents a client certificate for the node.

Connected clients are authenticated again periodically. Each check uses the current contents of the token file or CA
file.
"""

import hmac
import json
import re
import ssl
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from informers import Client
from informers.redaction import redact
from pysedna.sedna.edge.errors import CannotCheck, Rejected

REVIEW_CACHE = 10.0  # seconds for which kube-apiserver remembers that a token was valid
_NAME = re.compile(r"(?=.{1,253}$)[a-z0-9]([a-z0-9.-]*[a-z0-9])?")
# Matches the TokenReview errors that occur when the API server fails to look up the token's service account or pod.
_NO_LOOKUP = re.compile(r"deadline exceeded|context canceled|connection refused|timed out|i/o timeout|etcdserver: ")
_NODE_OF_TOKEN = "authentication.kubernetes.io/node-name"


@dataclass(frozen=True, slots=True)
class Credentials:
    """The node name, token and certificate that a client presents.

    `certificate` is the verified client certificate (see `ssl.SSLSocket.getpeercert`), or None if there is none.
    `verifier` is the TLS context that verified the certificate.
    """

    node: str
    token: str = field(default="", repr=False)
    certificate: Mapping[str, Any] | None = None
    verifier: ssl.SSLContext | None = None

    @classmethod
    def of(
        cls, header: str, certificate: Mapping[str, Any] | None, verifier: ssl.SSLContext | None = None
    ) -> Credentials:
        """Parse the `Node-Name` header. Raises Rejected if the node name or the token is malformed."""
        node, _, token = header.strip().partition(" ")
        if not _NAME.fullmatch(node):
            raise Rejected(f"Node-Name: expected the name of a node, got {node[:253]!r}")
        if not token.strip().isprintable():
            raise Rejected(f"{node}: the token has unprintable characters")
        return cls(node, token.strip(), certificate or None, verifier)


class Identity(Protocol):
    """A method of authenticating clients."""

    def check(self, credentials: Credentials) -> None:
        """Raise Rejected unless the credentials prove that the client is the node `credentials.node`.

        This method may block, and is called from several threads. It raises CannotCheck or an error of the Kubernetes
        client if the check cannot be completed.
        """


class AnyClient:
    """Accepts every client without authentication, as upstream Sedna's manager does."""

    def check(self, credentials: Credentials) -> None:
        """Accept the client."""


class _FollowedFile[T]:
    """Holds the result of parsing a file with `load`, and parses the file again when it changes. Thread-safe.

    The constructor and `current` raise CannotCheck if the file cannot be read or parsed.
    """

    def __init__(self, path: Path, load: Callable[[bytes], T]) -> None:
        self._path, self._load, self._lock = path, load, threading.Lock()
        self._content: bytes | None = None
        self.last_valid: T
        self.current()

    def current(self) -> T:
        with self._lock:
            try:
                if (content := self._path.read_bytes()) != self._content:
                    self.last_valid, self._content = self._load(content), content
            except (OSError, ValueError) as error:
                raise CannotCheck(f"{self._path}: {error}") from error
            return self.last_valid


class ClientCertificates:
    """Accepts clients with an unexpired certificate whose common name is the node's name or `system:node:NAME`.

    The server must get its TLS contexts from the method `context`. A certificate can be verified only during a TLS
    handshake, so all clients have to reconnect when the CA file changes. The constructor raises CannotCheck if the CA
    file cannot be loaded.

    :param authority: a PEM file with the CA certificates, and optionally their revocation lists.
    :param new_context: returns a new TLS context that has the server's certificate and does not trust any CA yet.
    """

    def __init__(self, authority: Path, new_context: Callable[[], ssl.SSLContext]) -> None:
        def load(_: bytes) -> ssl.SSLContext:
            context = new_context()
            context.load_verify_locations(authority)
            context.verify_mode = ssl.CERT_REQUIRED
            if context.cert_store_stats()["crl"]:
                context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
            return context

        self._file = _FollowedFile(authority, load)

    def context(self) -> ssl.SSLContext:
        """Return the TLS context for a new connection."""
        try:
            return self._file.current()
        except CannotCheck:  # the CA file is unusable; let the handshake proceed, and leave the error to `check`
            return self._file.last_valid

    def check(self, credentials: Credentials) -> None:
        """See `Identity.check`."""
        certificate = credentials.certificate or {}
        subject = dict(pair for part in certificate.get("subject", ()) for pair in part)
        if subject.get("commonName") not in (credentials.node, f"system:node:{credentials.node}"):
            raise Rejected(f"{credentials.node}: the client's certificate is for {subject.get('commonName')!r}")
        if ssl.cert_time_to_seconds(certificate["notAfter"]) < time.time():
            raise Rejected(f"{credentials.node}: the client's certificate expired on {certificate['notAfter']}")
        if credentials.verifier is not self._file.current():
            raise Rejected(f"{credentials.node}: the file of the authority has changed since the client connected")


@dataclass(frozen=True, slots=True)
class NodeTokens:
    """Accepts clients that present the token of their node."""

    tokens: Mapping[str, str]

    def check(self, credentials: Credentials) -> None:
        """See `Identity.check`."""
        expected = self.tokens.get(credentials.node, "")
        if not expected or not hmac.compare_digest(expected.encode(), credentials.token.encode()):
            raise Rejected(f"{credentials.node}: missing or wrong token")


class TokenFile:
    """Accepts clients whose token is listed in a file, which has one `NODE TOKEN` line per node.

    Raises CannotCheck if the file cannot be read or parsed.
    """

    def __init__(self, path: Path) -> None:
        self._file = _FollowedFile(path, _node_tokens)

    def check(self, credentials: Credentials) -> None:
        """See `Identity.check`."""
        self._file.current().check(credentials)


def _node_tokens(content: bytes) -> NodeTokens:
    lines = [line.split() for line in content.decode().splitlines()]
    for number, words in enumerate(lines, 1):
        if len(words) not in (0, 2):
            raise ValueError(f"line {number}: expected 'NODE TOKEN', got {len(words)} words")
    return NodeTokens({words[0]: words[1] for words in lines if words})


@dataclass(frozen=True, slots=True)
class ServiceAccountTokens:
    """Accepts a client if it presents the service account token of a pod on the client's node.

    The API server validates the token in a TokenReview. The token must belong to the service account `account`, given
    as `namespace:name`. The node name in the token is not enough, because any pod that runs on the node can get a token
    with that node name.
    """

    client: Client
    account: str

    def check(self, credentials: Credentials) -> None:
        """See `Identity.check`. Also raises the errors of the Kubernetes client if the TokenReview request fails."""
        if not credentials.token:
            raise Rejected(f"{credentials.node}: no token after the node's name")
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
        try:
            status = json.loads(answer)["status"]
        except (ValueError, KeyError, TypeError) as error:
            raise CannotCheck("the response of the API server is not a TokenReview") from error
        if not status.get("authenticated"):
            reason = redact(status.get("error") or "not authenticated", [credentials.token])
            if _NO_LOOKUP.search(reason):
                raise CannotCheck(f"the API server cannot review tokens: {reason}")
            raise Rejected(f"{credentials.node}: invalid token: {reason}")
        user = status.get("user") or {}
        if user.get("username") != f"system:serviceaccount:{self.account}":
            raise Rejected(f"{credentials.node}: the token is for {user.get('username')!r}, not for {self.account}")
        nodes = (user.get("extra") or {}).get(_NODE_OF_TOKEN)
        if nodes != [credentials.node]:
            raise Rejected(f"{credentials.node}: the token is for a pod on {nodes}")
