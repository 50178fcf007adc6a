"""Custom kinds with several versions: their definitions, and the conversion of objects."""

import copy
from collections.abc import Callable
from typing import Annotated, Any

import msgspec
import pytest

from informers.errors import InvalidError, KindNotFoundError, MalformedObjectError
from pysedna.controller import Conversion, CustomResource, Manager, ObjectMeta, Status, crd
from pysedna.controller.webhooks.conversion import check_conversions, convert, with_conversion_webhook
from pysedna.testing import FakeClient, assert_converges
from pysedna.testing.cluster import LocalCluster
from tests.support.versions import (
    CONVERSIONS,
    CRD,
    TO_V2,
    TO_V3,
    ZONE,
    Timer,
    TimerSpec,
    TimerV2,
    TimerV3,
    from_v2,
    setup,
    timer,
    to_v2,
)


class TimerBeta(CustomResource):
    """The same fields as in v1, with another description."""

    api_version = "versions.example.com/v1beta1"
    kind = "Timer"
    spec: TimerSpec
    status: Status


def variant(**attributes: str) -> type[Any]:
    return type("Other", (TimerV2,), attributes)


def test_the_first_class_is_stored_and_all_are_served() -> None:
    versions = [(version["name"], version["served"], version["storage"]) for version in CRD["spec"]["versions"]]
    assert versions == [("v1", True, True), ("v2", True, False), ("v3", True, False)]
    assert crd(TimerV2, versions=[Timer])["metadata"] == CRD["metadata"]
    assert CRD["metadata"]["name"] == "timers.versions.example.com"


def test_only_versions_with_different_schemas_need_a_webhook() -> None:
    assert CRD["spec"]["conversion"] == {"strategy": "Webhook"}
    assert "conversion" not in crd(Timer, versions=[TimerBeta])["spec"]


def test_a_field_named_description_is_part_of_the_schema() -> None:
    class Described(TimerSpec):
        description: str = ""

    class Other(TimerBeta):
        spec: Described

    assert "conversion" in crd(Timer, versions=[Other])["spec"]


def test_a_class_shares_the_columns_and_a_definition_has_its_own() -> None:
    own = crd(TimerV2, columns={"Minutes": ".spec.minutes"})
    versions = crd(Timer, versions=[TimerBeta, own], columns={"Seconds": ".spec.seconds"})["spec"]["versions"]
    assert [version["additionalPrinterColumns"][0]["name"] for version in versions] == ["Seconds", "Seconds", "Minutes"]
    assert own["spec"]["versions"][0]["storage"]
    with pytest.raises(ValueError, match=r"versions: TimerV3: .*no field \.spec\.seconds.*pass crd\(TimerV3, \.\.\.\)"):
        crd(Timer, versions=[TimerV3], columns={"Seconds": ".spec.seconds"})


@pytest.mark.parametrize(
    ("versions", "message"),
    [
        ([variant(api_version="example.org/v2")], "expected the group versions.example.com of Timer, got example.org"),
        ([variant(kind="Clock")], 'expected the kind Timer, got Clock; add kind = "Timer" to its class'),
        ([crd(TimerV2, namespaced=False)], "expected the scope Namespaced of Timer, got Cluster"),
        ([Timer], "has the version v1 twice"),
        ([TimerV2, TimerV2], "has the version v2 twice"),
        (["v2"], "versions: expected a list"),
    ],
)
def test_a_version_that_does_not_belong_to_the_kind_is_refused(versions: list[Any], message: str) -> None:
    with pytest.raises((ValueError, TypeError), match=message):
        crd(Timer, versions=versions)


async def later(obj: Any) -> Any: ...


@pytest.mark.parametrize(
    ("hub", "spoke", "to_hub", "message"),
    [
        (Timer, TimerV2, from_v2, "spoke: Timer.versions.example.com already has a conversion for v2"),
        (TimerV2, TimerV3, from_v2, "hub: Timer.versions.example.com already has the hub v1, got v2"),
        (Timer, Timer, from_v2, "spoke: expected a version other than that of the hub, got v1"),
        (Timer, variant(kind="Clock"), from_v2, "expected a version of Timer.versions.example.com, got Clock"),
        (Timer, ("versions.example.com/v3", "Timer"), from_v2, "spoke: expected a class"),
        (Timer, TimerV3, later, "to_hub: expected a non-async function"),
    ],
)
def test_the_manager_refuses_a_conversion_that_does_not_fit(hub: Any, spoke: Any, to_hub: Any, message: str) -> None:
    manager = Manager(FakeClient(), name="test", http=None)
    manager.conversion(Timer, TimerV2, to_hub=from_v2, from_hub=to_v2)
    with pytest.raises((ValueError, TypeError), match=message):
        manager.conversion(hub, spoke, to_hub=to_hub, from_hub=to_v2)
    assert manager.conversions() == [TO_V2]


@pytest.mark.parametrize(
    ("definitions", "conversions", "message"),
    [
        ([CRD], [], "needs a conversion for v1, v2, v3"),
        ([CRD], [TO_V2], "needs a conversion for v3"),
        ([crd(Timer, versions=[TimerV2])], CONVERSIONS, "conversion for v3, but its CRD has only v1, v2: add TimerV3"),
        ([], [TO_V3], r"no CRD: add CRD = crd\(Timer, versions=\[TimerV3\]\)"),
    ],
)
def test_versions_and_conversions_must_match(definitions: list[Any], conversions: list[Any], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        check_conversions(definitions, conversions)


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({"url": "https://a:1/", "caBundle": "Q0E="}, {"url": "https://a:1/convert", "caBundle": "Q0E="}),
        ({"service": {"name": "a"}}, {"service": {"name": "a", "path": "/convert"}}),
    ],
)
def test_only_kinds_with_conversions_get_the_webhook(given: dict[str, Any], expected: dict[str, Any]) -> None:
    other = crd(variant(kind="Clock"))
    wired, unchanged = with_conversion_webhook([CRD, other], CONVERSIONS, given)
    webhook = {"conversionReviewVersions": ["v1"], "clientConfig": expected}
    assert wired["spec"]["conversion"] == {"strategy": "Webhook", "webhook": webhook}
    assert unchanged == other
    assert CRD["spec"]["conversion"] == {"strategy": "Webhook"}


def test_metadata_and_status_are_carried_over_exactly() -> None:
    obj = timer("v1", seconds=90) | {"status": {"observedGeneration": 3}}
    obj["metadata"] |= {"uid": "u", "labels": {"a": "b"}, "managedFields": [{"manager": "m"}]}
    spec = {"minutes": 1, "seconds": 30, "zone": "UTC"}
    assert convert(obj, TimerV2.api_version, CONVERSIONS) == {**obj, "apiVersion": TimerV2.api_version, "spec": spec}


def test_an_object_without_a_status_does_not_get_one() -> None:
    assert convert(timer("v2", minutes=1), Timer.api_version, CONVERSIONS) == timer("v1", seconds=60)


def test_spokes_convert_through_the_hub() -> None:
    assert convert(timer("v2", minutes=2), TimerV3.api_version, CONVERSIONS) == timer("v3", duration="120s")


def test_an_annotation_keeps_fields_that_the_other_version_lacks() -> None:
    obj = timer("v2", minutes=1, seconds=0, zone="CET")
    original = copy.deepcopy(obj)
    stored = convert(obj, Timer.api_version, CONVERSIONS)
    assert stored["metadata"]["annotations"] == {ZONE: "CET"}
    assert convert(stored, TimerV2.api_version, CONVERSIONS) == obj == original


@pytest.mark.parametrize(
    "rest",
    [{}, {"spec": None}, {"spec": {"seconds": 0, "zone": "UTC"}}],
    ids=["no spec", "null", "only defaults"],
)
def test_a_partial_object_from_server_side_apply_is_converted_without_the_functions(rest: dict[str, Any]) -> None:
    header = {"kind": "Timer", "metadata": {"name": "tea"}, "status": {"observedGeneration": 3}}
    partial = {"apiVersion": TimerV2.api_version, **header, **rest}
    assert convert(partial, TimerV3.api_version, CONVERSIONS) == {"apiVersion": TimerV3.api_version, **header}


def test_a_partial_object_is_refused_if_a_value_would_be_lost() -> None:
    with pytest.raises(MalformedObjectError, match="missing required field `minutes`"):
        convert(timer("v2", zone="CET"), Timer.api_version, CONVERSIONS)


def converted_by(function: Callable[[Any], Any], obj: dict[str, Any], spoke: type[Any] = TimerBeta) -> dict[str, Any]:
    return convert(obj, spoke.api_version, [Conversion(Timer, spoke, to_hub=function, from_hub=function)])


def test_a_function_can_change_no_metadata_but_labels_and_annotations() -> None:
    obj = timer("v1", seconds=1)
    obj["metadata"]["labels"] = {"a": "1"}
    metadata = ObjectMeta(name="other", finalizers=["f"], labels={"b": "2"})
    result = converted_by(lambda old: TimerBeta(metadata=metadata, spec=old.spec, status=old.status), obj)
    assert result["metadata"] == {**obj["metadata"], "labels": {"a": "1", "b": "2"}}


def test_a_status_that_the_function_leaves_out_is_copied() -> None:
    obj = timer("v1", seconds=1) | {"status": {"observedGeneration": 3}}
    result = converted_by(lambda old: TimerBeta(spec=old.spec), obj)  # type: ignore[call-arg]
    assert result["status"] == obj["status"]


def test_a_status_that_the_function_sets_is_kept() -> None:
    obj = timer("v1", seconds=1) | {"status": {"observedGeneration": 3}}
    result = converted_by(lambda old: TimerBeta(spec=old.spec, status=Status(observed_generation=4)), obj)
    assert result["status"]["observedGeneration"] == 4


def test_a_status_with_another_schema_is_not_copied_and_undeclared_metadata_is_kept() -> None:
    class Bare(msgspec.Struct):
        api_version = TimerBeta.api_version
        kind = "Timer"
        spec: TimerSpec
        status: dict[str, str] | None = None

    obj = timer("v1beta1", seconds=1) | {"status": {"observedGeneration": "three"}}
    obj["metadata"]["labels"] = {"a": "1"}
    conversion = Conversion(Timer, Bare, to_hub=lambda old: Timer(spec=old.spec, status=Status()), from_hub=to_v2)
    assert convert(obj, Timer.api_version, [conversion]) == timer("v1", seconds=1) | {"metadata": obj["metadata"]}


def test_a_result_that_its_class_would_not_decode_is_refused() -> None:
    class Short(TimerSpec):
        seconds: Annotated[int, msgspec.Meta(le=9)]

    class Strict(TimerBeta):
        spec: Short

    with pytest.raises(MalformedObjectError, match=r"returned an invalid object: .*<= 9.*spec\.seconds"):
        converted_by(lambda old: Strict(spec=Short(old.spec.seconds), status=Status()), timer("v1", seconds=10), Strict)
    with pytest.raises(TypeError, match="must return a TimerBeta, got TimerSpec"):
        converted_by(lambda old: old.spec, timer("v1", seconds=1))


def test_the_embedded_cluster_refuses_conversion_and_names_the_real_control_plane() -> None:
    with LocalCluster(controllers=False) as cluster:
        with pytest.raises(InvalidError, match=r'--control-plane real, or LocalCluster\(control_plane="real"\)'):
            cluster.install_crds([CRD])
        cluster.install_crds([crd(Timer, versions=[TimerBeta])])
        cluster.client.resource(Timer).create(timer("v1", seconds=1))
        assert cluster.client.resource(TimerBeta).get("default/tea").spec == TimerSpec(1)


def test_the_fake_client_serves_only_the_storage_version() -> None:
    client = FakeClient(timer("v1", seconds=1), kinds=[CRD])
    assert client.resource(Timer).get("default/tea").spec == TimerSpec(1)
    with pytest.raises(KindNotFoundError, match=r"only the storage version of Timer.*control_plane=.real"):
        client.resource(TimerV2).get("default/tea")


def test_a_controller_converges_in_the_storage_version() -> None:
    assert assert_converges(setup, [lambda client: client.resource(Timer).create(timer("v1", seconds=1))], kinds=[CRD])
