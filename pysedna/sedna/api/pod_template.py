"""Validates the fields of a pod template that the controllers read.

All other fields are passed on to the pods unchanged and validated by Kubernetes. Our CRDs include the schema that this
module defines, so the API server checks new templates. A template that was stored under another CRD, such as Sedna's
own, is checked when the controller decodes the spec.
"""

from collections.abc import Mapping
from typing import Annotated, Any

import msgspec
from msgspec import Meta

from pysedna.crds import structural_schema


class Part(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Base class of the parts of a pod template. Fields that a subclass does not list are validated by Kubernetes."""


class Variable(Part, frozen=True, kw_only=True):
    """An environment variable."""

    name: Annotated[str, Meta(min_length=1)]
    value: str | None = None


class Port(Part, frozen=True, kw_only=True):
    """A port of a container."""

    container_port: int | None = None
    host_port: int | None = None
    protocol: str | None = None


class Mount(Part, frozen=True, kw_only=True):
    """A volume in a container."""

    mount_path: str | None = None


class Container(Part, frozen=True, kw_only=True):
    """A container."""

    name: Annotated[str, Meta(min_length=1, max_length=63)]
    env: list[Variable] | None = None
    ports: list[Port] | None = None
    volume_mounts: list[Mount] | None = None


class PodSpec(Part, frozen=True, kw_only=True):
    """The spec of the pods."""

    containers: Annotated[list[Container], Meta(min_length=1)]
    init_containers: list[Container] | None = None
    volumes: list[dict[str, Any]] | None = None
    node_name: str | None = None
    host_network: bool | None = None
    restart_policy: str | None = None
    dns_policy: str | None = None


class TemplateMeta(Part, frozen=True, kw_only=True):
    """The metadata that is copied to the pods."""

    labels: dict[str, str] | None = None
    annotations: dict[str, str] | None = None
    finalizers: list[str] | None = None


class Template(Part, frozen=True, kw_only=True):
    """A pod template."""

    metadata: TemplateMeta | None = None
    spec: PodSpec


def _opened(schema: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of a schema that also allows unlisted fields, and allows null for optional fields."""
    result = {key: value for key, value in schema.items() if key != "description"}
    if "properties" in result:
        required = result.get("required", ())
        result["properties"] = {
            name: _opened(part) | ({} if name in required else {"nullable": True})
            for name, part in result["properties"].items()
        }
    if isinstance(result.get("items"), Mapping):
        result["items"] = _opened(result["items"])
    if result.get("type") == "object" and not isinstance(result.get("additionalProperties"), Mapping):
        result["x-kubernetes-preserve-unknown-fields"] = True
    return result


SCHEMA = _opened(structural_schema(Template))


def check(template: dict[str, Any]) -> None:
    """Raise ValueError with the path of the first invalid field, if there is one."""
    try:
        msgspec.convert(template, Template)
    except msgspec.ValidationError as error:
        what, _, path = str(error).partition(" - at `$")
        raise ValueError(f"template{path.rstrip('`')}: {what}") from error
