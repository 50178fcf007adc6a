"""Protobuf bodies over HTTP."""

from pysedna.testing.apiserver.registry.protobuf import MEDIA_TYPE
from tests.support.api import Api
from tests.testing.apiserver.registry.test_protobuf import BODIES


def test_the_server_accepts_protobuf_for_every_write(api: Api) -> None:
    maps = "/api/v1/namespaces/default/configmaps"
    created = api("POST", maps, BODIES["ConfigMap"], content=MEDIA_TYPE)
    assert (created.status, created.json["data"]) == (201, {"a": "1", "empty": ""})
    assert api("PUT", f"{maps}/settings", BODIES["ConfigMap"], content=MEDIA_TYPE).status == 200
    refused = api("DELETE", f"{maps}/settings", BODIES["DeleteOptions"], content=MEDIA_TYPE)
    assert (refused.status, refused.json["reason"]) == (409, "Conflict")  # the options contain another uid


def test_a_malformed_message_gets_400(api: Api) -> None:
    answer = api("POST", "/api/v1/namespaces/default/pods", b"k8s\0\x0a\x05", content=MEDIA_TYPE)
    assert (answer.status, answer.json["reason"]) == (400, "BadRequest")
    assert "must be of type Pod" in answer.json["message"]
