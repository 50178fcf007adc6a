"""Random objects have the JSON form that Go gives them after a way through protobuf."""

import base64
import json

import pytest

from pysedna.testing.apiserver.registry.protobuf import decode
from tests.kube.go_programs import go

pytestmark = [pytest.mark.kube, pytest.mark.timeout(900)]  # the first build compiles the types of Kubernetes
EACH = 50


def test_random_objects_have_the_json_form_that_go_gives_them() -> None:
    lines = go("run", "./encode", str(EACH)).splitlines()
    assert len(lines) >= 20 * EACH
    for line in lines:
        data, text = line.split("\t")
        assert decode(base64.b64decode(data)) == json.loads(text)
