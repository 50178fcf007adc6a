"""The certificate that the replicas share, and what the nodes get of it."""

import base64

import pytest
import trustme

from informers import ObjectKey
from pysedna.controller import Manager
from pysedna.sedna.edge.certificate import SharedCertificate
from pysedna.testing import FakeClient

KEY = ObjectKey("default", "tls")


def load(client: FakeClient) -> dict[str, str]:
    """Do what a new leader does, and return what is published."""
    SharedCertificate(Manager(client, name="m", http=None), KEY).load()
    return dict(client.resource("v1", "ConfigMap").get(KEY)["data"])


def store(client: FakeClient, chain: bytes, key: bytes) -> None:
    data = {"tls.crt": base64.b64encode(chain).decode(), "tls.key": base64.b64encode(key).decode()}
    client.resource("v1", "Secret").create({"metadata": {"name": KEY.name, "namespace": KEY.namespace}, "data": data})


def test_leaders_keep_the_certificate_until_its_secret_is_deleted() -> None:
    client = FakeClient()
    first = load(client)
    assert load(client) == first
    client.resource("v1", "Secret").delete(KEY)
    assert load(client) != first


def test_nodes_get_neither_the_key_nor_the_issuer_of_a_given_certificate() -> None:
    client, issued = FakeClient(), trustme.CA().create_child_ca().issue_cert("manager")
    own, issuer = (pem.bytes() for pem in issued.cert_chain_pems)
    store(client, own + issuer, issued.private_key_pem.bytes())
    assert load(client) == {"tls.crt": own.decode()}


def test_a_secret_without_a_key_is_named_and_not_published() -> None:
    client = FakeClient()
    store(client, trustme.CA().cert_pem.bytes(), b"")
    with pytest.raises(OSError, match="Secret default/tls: expected a certificate"):
        load(client)
    assert not client.stored("v1", "ConfigMap")
