"""What the table of built-in types says, in the words of `FieldType`."""

import pytest

from pysedna.testing.apiserver.builtin.types import FieldType, fields, is_atomic, type_of


@pytest.mark.parametrize(
    ("type", "name", "field"),
    [
        pytest.param("core.v1.Pod", "metadata", FieldType("meta.v1.ObjectMeta", numbers=(1,)), id="object"),
        pytest.param("core.v1.Pod", "kind", FieldType("string"), id="not in protobuf"),
        pytest.param(
            "core.v1.Volume", "hostPath", FieldType("core.v1.HostPathVolumeSource", True, (2, 1)), id="embedded"
        ),
        pytest.param("core.v1.ServicePort", "protocol", FieldType("string", numbers=(2,), default="TCP"), id="default"),
        pytest.param("meta.v1.ObjectMeta", "finalizers", FieldType("[]string", numbers=(14,), set=True), id="set"),
        pytest.param(
            "core.v1.Container",
            "ports",
            FieldType("[]core.v1.ContainerPort", numbers=(6,), keys=("containerPort", "protocol")),
            id="list with keys",
        ),
        pytest.param(
            "core.v1.Container", "name", FieldType("string", numbers=(1,), always=True, required=True), id="required"
        ),
        pytest.param(
            "meta.v1.ObjectMeta",
            "creationTimestamp",
            FieldType("meta.v1.Time", numbers=(8,), omitzero=True),
            id="zero struct",
        ),
        pytest.param(
            "core.v1.ServiceSpec",
            "selector",
            FieldType("map[string]string", numbers=(2,), atomic=True),
            id="atomic map",
        ),
    ],
)
def test_the_table_describes_a_field(type: str, name: str, field: FieldType) -> None:
    assert (fields(type) or {})[name] == field


def test_the_table_names_the_type_of_a_kind_and_the_atomic_types() -> None:
    assert (type_of("apps/v1", "Deployment"), type_of("example.com/v1", "Widget")) == ("apps.v1.Deployment", None)
    assert is_atomic("meta.v1.LabelSelector")
    assert not is_atomic("meta.v1.ObjectMeta")


def test_a_type_with_its_own_json_form_has_no_fields() -> None:
    assert fields("meta.v1.Time") is None
