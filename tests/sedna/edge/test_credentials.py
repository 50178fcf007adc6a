"""What users learn if a node cannot get the credentials of an object."""

import pytest

from informers import ForbiddenError, Object
from pysedna.sedna.edge import EdgeObject, Key
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.credentials import claim_with_credentials, credential_of
from pysedna.testing import FakeClient, FakeRecorder
from tests.sedna.jobs import make


def test_an_event_says_that_the_manager_may_not_read_secrets() -> None:
    metadata = {"name": "d", "namespace": "ns", "uid": "u"}
    data = Object.from_dict({"apiVersion": "sedna.io/v1alpha1", "kind": "Dataset", "metadata": metadata})
    recorder = FakeRecorder()

    def wanted() -> dict[str, list[EdgeObject]]:
        raise ForbiddenError("cannot get resource secrets")

    with pytest.raises(ForbiddenError):
        claim_with_credentials(Claims(), data, wanted, recorder)
    (event,) = recorder.events
    assert (event.type, event.reason) == ("Warning", "SecretForbidden")
    assert "cannot get resource secrets" in event.message


def test_an_event_says_that_no_secret_can_have_the_name() -> None:
    metadata, spec = {"name": "d", "namespace": "ns", "uid": "u"}, {"credentialName": "other/s3"}
    data = Object.from_dict({"apiVersion": "sedna.io/v1alpha1", "kind": "Dataset", "metadata": metadata, "spec": spec})
    recorder = FakeRecorder()

    def wanted() -> dict[str, list[EdgeObject]]:
        credential_of(data, FakeClient())
        return {}

    claim_with_credentials(Claims(), data, wanted, recorder)
    (event,) = recorder.events
    assert event.reason == "SecretNotFound"
    assert "Secret name 'other/s3': must not" in event.message


def test_a_dataset_is_withheld_with_the_name_of_the_missing_key_until_its_secret_is_complete() -> None:
    metadata, spec = {"name": "d", "namespace": "ns", "uid": "u"}, {"credentialName": "keys"}
    data = Object.from_dict({"apiVersion": "sedna.io/v1alpha1", "kind": "Dataset", "metadata": metadata, "spec": spec})
    client, claims = FakeClient(make.secret("keys", **{"s3-endpoint": "store"})), Claims()

    def wanted() -> dict[str, list[EdgeObject]]:
        credential_of(data, client)
        return {}

    claim_with_credentials(claims, data, wanted, FakeRecorder())
    assert "ACCESS_KEY_ID" in claims.withheld(Key.of(data))
    client.resource("v1", "Secret").patch("ns/keys", {"stringData": {"ACCESS_KEY_ID": "a", "SECRET_ACCESS_KEY": "b"}})
    claim_with_credentials(claims, data, wanted, FakeRecorder())
    assert claims.withheld(Key.of(data)) is None
