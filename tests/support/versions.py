"""A custom kind in three versions, with their conversions."""

from typing import Annotated, Any

from msgspec import Meta, Struct

from pysedna.controller import Conversion, CustomResource, Manager, Status, crd

ZONE = "versions.example.com/zone"


class TimerSpec(Struct):
    seconds: Annotated[int, Meta(ge=0, le=5999)]


class Timer(CustomResource):
    api_version = "versions.example.com/v1"
    spec: TimerSpec
    status: Status


class TimerSpecV2(Struct):
    minutes: Annotated[int, Meta(ge=0, lt=100)]
    seconds: Annotated[int, Meta(ge=0, lt=60)] = 0
    zone: str = "UTC"


class TimerV2(CustomResource):
    api_version = "versions.example.com/v2"
    kind = "Timer"
    spec: TimerSpecV2
    status: Status


class TimerSpecV3(Struct):
    duration: Annotated[str, Meta(pattern=r"^(0|[1-5]\d{0,3}|[6-9]\d{0,2})s$")]


class TimerV3(CustomResource):
    api_version = "versions.example.com/v3"
    kind = "Timer"
    spec: TimerSpecV3
    status: Status


def to_v2(old: Timer) -> TimerV2:
    spec = TimerSpecV2(*divmod(old.spec.seconds, 60), zone=old.metadata.annotations.pop(ZONE, "UTC"))
    return TimerV2(spec=spec, status=old.status)


def from_v2(new: TimerV2) -> Timer:
    if new.spec.zone != "UTC":
        new.metadata.annotations[ZONE] = new.spec.zone
    return Timer(spec=TimerSpec(new.spec.minutes * 60 + new.spec.seconds), status=new.status)


def to_v3(old: Timer) -> TimerV3:
    return TimerV3(spec=TimerSpecV3(f"{old.spec.seconds}s"), status=old.status)


def from_v3(new: TimerV3) -> Timer:
    return Timer(spec=TimerSpec(int(new.spec.duration.removesuffix("s"))), status=new.status)


CRD = crd(Timer, versions=[TimerV2, TimerV3])
TO_V2 = Conversion(Timer, TimerV2, to_hub=from_v2, from_hub=to_v2)
TO_V3 = Conversion(Timer, TimerV3, to_hub=from_v3, from_hub=to_v3)
CONVERSIONS = [TO_V2, TO_V3]


def setup(manager: Manager) -> None:
    manager.reconciler(Timer, lambda timer, context: timer.status.set("Ready", True, reason="Set"))
    manager.conversion(Timer, TimerV2, to_hub=from_v2, from_hub=to_v2)
    manager.conversion(Timer, TimerV3, to_hub=from_v3, from_hub=to_v3)


def timer(version: str, **spec: object) -> dict[str, Any]:
    metadata = {"name": "tea", "namespace": "default"}
    return {"apiVersion": f"versions.example.com/{version}", "kind": "Timer", "metadata": metadata, "spec": spec}
