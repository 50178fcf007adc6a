"""The variables and the command of a container."""

from typing import Any

import pytest

from pysedna.testing.cluster.errors import CreateContainerError
from pysedna.testing.cluster.processes.environment import command, expand, field_of, variables

POD = {
    "metadata": {"name": "p", "labels": {"b": "2", "a": "1"}, "annotations": {"example.com/x": "y"}},
    "spec": {"nodeName": "edge-1"},
    "status": {"podIP": "127.244.0.2", "podIPs": [{"ip": "127.244.0.2"}]},
}
OBJECTS = {("ConfigMap", "settings"): {"ROUNDS": b"3"}, ("Secret", "token"): {"key": b"s3cret"}}


def read(kind: str, name: str) -> dict[str, bytes] | None:
    return OBJECTS.get((kind, name))


@pytest.mark.parametrize(
    ("container", "expected"),
    [
        ({"env": [{"name": "A", "value": "1"}, {"name": "B", "value": "$(A)/$(HOME)"}]}, {"A": "1", "B": "1/home"}),
        ({"env": [{"name": "A"}]}, {"A": ""}),
        ({"envFrom": [{"configMapRef": {"name": "settings"}, "prefix": "X_"}]}, {"X_ROUNDS": "3"}),
        ({"envFrom": [{"secretRef": {"name": "absent", "optional": True}}]}, {}),
        (
            {"envFrom": [{"configMapRef": {"name": "settings"}}], "env": [{"name": "ROUNDS", "value": "5"}]},
            {"ROUNDS": "5"},
        ),
        (
            {"env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "token", "key": "key"}}}]},
            {"A": "s3cret"},
        ),
        (
            {
                "env": [
                    {"name": "A", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "x", "optional": True}}}
                ]
            },
            {},
        ),
        ({"env": [{"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}]}, {"IP": "127.244.0.2"}),
    ],
)
def test_variables_come_from_values_objects_and_fields(container: dict[str, Any], expected: dict[str, str]) -> None:
    assert variables(POD, container, {"HOME": "home"}, read) == {"HOME": "home", **expected}


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ({"configMapKeyRef": {"name": "absent", "key": "x"}}, 'configmap "absent" not found'),
        ({"secretKeyRef": {"name": "token", "key": "x"}}, "couldn't find key x in Secret token"),
        ({"resourceFieldRef": {"resource": "limits.cpu"}}, "env A: process nodes do not support resourceFieldRef"),
    ],
)
def test_a_variable_without_a_value_is_refused(source: dict[str, Any], message: str) -> None:
    with pytest.raises(CreateContainerError) as refusal:
        variables(POD, {"env": [{"name": "A", "valueFrom": source}]}, {}, read)
    assert str(refusal.value) == message


@pytest.mark.parametrize(
    ("text", "expected"),
    [("$(A)b", "1b"), ("$(UNKNOWN)", "$(UNKNOWN)"), ("$$(A)", "$(A)"), ("$A ${A}", "$A ${A}")],
)
def test_only_known_variables_in_parentheses_are_expanded(text: str, expected: str) -> None:
    assert expand(text, {"A": "1"}) == expected


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("metadata.name", "p"),
        ("metadata.labels", 'a="1"\nb="2"'),
        ("metadata.annotations['example.com/x']", "y"),
        ("spec.nodeName", "edge-1"),
        ("status.podIPs", "127.244.0.2"),
        ("spec.serviceAccountName", ""),
    ],
)
def test_a_field_ref_resolves_to_a_string(path: str, expected: str) -> None:
    assert field_of(POD, path) == expected


@pytest.mark.parametrize(
    "image", ["trainer", "trainer:v1", "docker.io/sedna/trainer:v1", "localhost:5000/trainer", "trainer@sha256:0"]
)
def test_an_image_has_the_command_that_the_user_gave_for_it(image: str) -> None:
    images = {"trainer": ["python", "-m", "trainer"]}
    container = {"image": image, "args": ["--rounds=$(ROUNDS)"]}
    assert command(container, images, {"ROUNDS": "3"}) == ["python", "-m", "trainer", "--rounds=3"]
    assert command({**container, "command": ["sh"]}, images, {}) == ["sh", "--rounds=$(ROUNDS)"]


def test_the_command_of_a_tag_precedes_that_of_all_tags() -> None:
    assert command({"image": "a:v2"}, {"a": ["old"], "a:v2": ["new"]}, {}) == ["new"]


def test_a_container_without_a_command_is_refused() -> None:
    with pytest.raises(CreateContainerError, match="process nodes have no images, so nginx has no default command"):
        command({"image": "nginx"}, {}, {})
