"""Who may connect as which node."""

from __future__ import annotations

import json
from typing import Any

import pytest

from pysedna.sedna.edge import Refused
from pysedna.sedna.edge.identity import ClientCertificates, Credentials, ServiceAccountTokens

NODE = "authentication.kubernetes.io/node-name"
ACCOUNT = "system:serviceaccount:sedna:lc"


def certificate(name: str) -> dict[str, Any]:
    """As `ssl.SSLSocket.getpeercert` returns it."""
    return {"subject": ((("organizationName", "system:nodes"),), (("commonName", name),))}


class Reviewer:
    """Answers each TokenReview with the same user."""

    def __init__(self, user: dict[str, Any] | None) -> None:
        self._status = {"authenticated": True, "user": user} if user is not None else {"error": "expired"}

    def raw(self, method: str, path: str, *, body: bytes, **options: Any) -> bytes:
        assert (method, path) == ("POST", "/apis/authentication.k8s.io/v1/tokenreviews")
        assert json.loads(body)["spec"] == {"token": "TOKEN"}
        return json.dumps({"status": self._status}).encode()


@pytest.mark.parametrize("name", ["edge-0", "system:node:edge-0"])
def test_a_client_with_the_certificate_of_its_node_is_accepted(name: str) -> None:
    ClientCertificates().check(Credentials.of("edge-0", certificate(name)))


@pytest.mark.parametrize("presented", [None, {}, certificate("edge-1")])
def test_a_client_with_another_certificate_is_refused(presented: Any) -> None:
    with pytest.raises(Refused, match="edge-0"):
        ClientCertificates().check(Credentials.of("edge-0", presented))


def test_a_client_with_a_service_account_token_of_its_node_is_accepted() -> None:
    reviewer: Any = Reviewer({"username": ACCOUNT, "extra": {NODE: ["edge-0"]}})
    ServiceAccountTokens(reviewer, "sedna:lc").check(Credentials.of("edge-0 TOKEN", None))


@pytest.mark.parametrize(
    ("user", "reason"),
    [
        (None, "expired"),
        ({"username": "system:serviceaccount:default:default", "extra": {NODE: ["edge-0"]}}, "not for sedna:lc"),
        ({"username": ACCOUNT, "extra": {NODE: ["edge-1"]}}, "edge-1"),
        ({"username": ACCOUNT}, "None"),
    ],
)
def test_a_client_with_another_token_is_refused(user: Any, reason: str) -> None:
    reviewer: Any = Reviewer(user)
    with pytest.raises(Refused, match=reason):
        ServiceAccountTokens(reviewer, "sedna:lc").check(Credentials.of("edge-0 TOKEN", None))
