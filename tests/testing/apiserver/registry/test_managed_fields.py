"""The managers of stored objects: they are recorded with a write, and never prevent it."""

from copy import deepcopy
from typing import Any

import pytest

from pysedna.testing.apiserver.apply import ownership
from pysedna.testing.apiserver.builtin.kinds import BUILT_IN
from pysedna.testing.apiserver.registry.managed_fields import Writer, update_managed_fields

MAPS = BUILT_IN["v1", "ConfigMap"].resource
WRITER = Writer("me", "", "2026-01-01T00:00:00Z")


def config_map(**data: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": data}


def test_a_failure_to_determine_the_managers_does_not_prevent_the_write(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    made = update_managed_fields(MAPS, None, config_map(x="1"), WRITER)
    assert made["metadata"]["managedFields"][0]["manager"] == "me"

    def fail(*args: object) -> None:
        raise RuntimeError("a bug")

    monkeypatch.setattr(ownership, "update", fail)
    new = update_managed_fields(MAPS, made, config_map(x="2"), WRITER)
    assert new == {**made, "data": {"x": "2"}}
    assert "cannot determine the managers" in caplog.text


def test_a_copy_of_the_managers_can_be_changed() -> None:
    made = update_managed_fields(MAPS, None, config_map(x="1", y="1"), WRITER)
    fields = deepcopy(made)["metadata"]["managedFields"][0]["fieldsV1"]["f:data"]
    fields["f:x"]["f:z"] = {}
    assert fields == {"f:x": {"f:z": {}}, "f:y": {}, ".": {}}


UPDATE = {"operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1"}


@pytest.mark.parametrize(
    "entry", [{"manager": "x"}, {**UPDATE, "operation": "Jump"}, {**UPDATE, "fieldsV1": {"f:data": 1}}]
)
def test_invalid_managers_in_a_request_are_ignored(entry: dict[str, Any]) -> None:
    made = update_managed_fields(MAPS, None, config_map(x="1"), WRITER)
    new = config_map(x="1")
    new["metadata"]["managedFields"] = [entry]
    assert update_managed_fields(MAPS, made, new, WRITER) == made
