"""What users learn if a node cannot get the credentials of an object."""

import pytest

from informers import ForbiddenError, Object
from pysedna.sedna.edge import EdgeObject
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.credentials import claim_with_credentials, credential_of
from pysedna.testing import FakeClient, FakeRecorder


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
