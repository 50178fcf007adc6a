"""Builds the CustomResourceDefinition around the schema of a kind: names, versions, columns and subresources."""

import copy
import re
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from informers import Json
from informers.objects import plural_of
from informers.support import brief_repr, checked
from pysedna.crds.keep import with_keep_annotations
from pysedna.crds.names import check_names
from pysedna.crds.structural import PRESERVE, json_schema, to_structural, unobserved_status

_ROOT = {"apiVersion": "string", "kind": "string", "metadata": "object"}
_ALWAYS_IN_METADATA = {"name", "uid", "resourceVersion", "generation", "creationTimestamp"}
_COLUMN_TYPES = {"integer": "integer", "number": "number", "boolean": "boolean"}
_READY = '.status.conditions[?(@.type=="Ready")]'
_PLAIN_PATH = r"(\.\w+)+"
_SCALE = (
    ("specReplicasPath", (".spec.",), "integer"),
    ("statusReplicasPath", (".status.",), "integer"),
    ("labelSelectorPath", (".spec.", ".status."), "string"),
)
# If the schemas exceed this size, descriptions are removed from them. The reason is that `kubectl apply` copies a CRD
# into an annotation, and annotations are limited to 262,144 bytes.
_SCHEMA_BYTES = 200_000


@checked
def crd(
    type_: type,
    api_version: str = "",
    *,
    versions: Sequence[type | Mapping[str, Any]] = (),
    plural: str = "",
    short_names: Sequence[str] = (),
    categories: Sequence[str] = (),
    columns: Mapping[str, str] | None = None,
    wide_columns: Mapping[str, str] | None = None,
    scale: tuple[str, str] | tuple[str, str, str] | None = None,
    namespaced: bool = True,
    max_name_length: int | None = None,
) -> dict[str, Any]:
    """Return the CustomResourceDefinition of the kind that `type_` describes.

    Fields without a default are required. The API server fills in defaults, and checks constraints such as
    `Annotated[int, Meta(ge=1)]` and each `rule`. Every object that the API server accepts can be decoded, unless your
    own validators reject it.

    If the status has the field observedGeneration, the field defaults to -1 in a new object, or to 0 if its type does
    not allow negative values. ``helm --wait`` and Flux wait while observedGeneration is behind the object's generation,
    so they wait until the controller has handled the new object. The default is left out if the status has a required
    field or a `rule`.

    Class docstrings and the docstrings below fields become descriptions in the schema. If the definition would be too
    large for `kubectl apply`, as can happen with a pod template, the most deeply nested descriptions are left out.

    Deleting a CRD deletes all its objects. So the result has the annotations that keep Helm, Flux and Argo CD from
    deleting it. `Context.apply_children` obeys these annotations too.

    >>> import msgspec
    >>> class BackupSpec(msgspec.Struct):
    ...     schedule: str
    >>> class Backup(msgspec.Struct):
    ...     spec: BackupSpec
    >>> crd(Backup, "example.com/v1", columns={"Schedule": ".spec.schedule"})["metadata"]["name"]
    'backups.example.com'

    :param type_: a `CustomResource`, struct, dataclass or pydantic model that has the fields of the kind, such as
        `spec`. The name of the class is the name of the kind, unless the class has an attribute `kind`. If the class
        has no `status` field, any status is allowed
    :param api_version: "group/version"; by default the `api_version` of the class
    :param versions: the other versions to serve; `type_` is the storage version. Each entry is either a class, or the
        result of calling `crd` on a class. An entry that is a class uses the `columns` and `scale` arguments of this
        call. If the schemas of the versions differ, see `Manager.conversion`
    :param plural: the plural name in lower case; by default the English plural of the kind
    :param short_names: abbreviations for kubectl
    :param categories: groups of kinds for `kubectl get`, such as "all"
    :param columns: the columns that `kubectl get` shows besides name and age, as {title: JSONPath}; by default the
        Ready condition, if the status has conditions
    :param wide_columns: additional columns for `kubectl get -o wide`, in the same form as `columns`
    :param scale: the paths of the desired and the observed number of replicas, such as
        ``(".spec.replicas", ".status.replicas")``, which enable `kubectl scale`. For autoscalers, add a third path to
        a string field that holds a label selector
    :param namespaced: False makes the kind cluster-scoped. The key of such an object is its name, and you set the
        namespace of each namespaced child yourself. Prefer such a kind for children in many namespaces: it needs
        neither trusted namespaces nor a finalizer, because the garbage collector deletes its children in any namespace
    :param max_name_length: the API server rejects objects with longer names. Use 63 if the name is used as a label
        value, and less if a suffix is appended to the name
    :raises TypeError: the API server cannot validate a field, such as a union; the message names the field
    :raises ValueError: `api_version` or a name is invalid, a path does not lead to a suitable field, or one of
        `versions` is repeated or has another group, kind or scope
    """
    described = json_schema(type_)
    schema = _root_schema(described, type_.__name__, namespaced)
    if max_name_length is not None:
        if max_name_length not in range(1, 254):
            raise ValueError(f"max_name_length must be between 1 and 253, not {max_name_length!r}")
        name_schema = {"type": "string", "maxLength": max_name_length}
        schema["properties"]["metadata"] = {"type": "object", "properties": {"name": name_schema}}
    _check_empty_status(type_)
    fields = described["properties"]
    api_version = api_version or fields.get("apiVersion", {}).get("default") or getattr(type_, "api_version", "")
    if not isinstance(api_version, str) or not re.fullmatch(r"[a-z0-9-]+(\.[a-z0-9-]+)+/v[a-z0-9]+", api_version):
        raise ValueError(f"api_version: expected 'group/version' such as 'example.com/v1', got {api_version!r}")
    group, _, version = api_version.partition("/")
    if f".{group}".endswith((".k8s.io", ".kubernetes.io")):
        raise ValueError(f"api_version: the group {group} is reserved for Kubernetes; use a domain of your own")
    kind = declared if isinstance(declared := getattr(type_, "kind", None), str) else type_.__name__
    plural = plural or plural_of(kind)
    shared: Json = {"columns": columns, "wide_columns": wide_columns, "scale": scale}
    shared |= {"namespaced": namespaced, "max_name_length": max_name_length}
    if columns is None and "conditions" in schema["properties"]["status"].get("properties", {}):
        columns = {"Ready": f"{_READY}.status", "Reason": f"{_READY}.reason"}
    shown = [_column(title, path, schema) for title, path in (columns or {}).items()]
    shown += [{**_column(title, path, schema), "priority": 1} for title, path in (wide_columns or {}).items()]
    shown.append({"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"})
    names: dict[str, Any] = {"kind": kind, "listKind": f"{kind}List", "plural": plural, "singular": kind.lower()}
    if categories:
        names["categories"] = list(categories)
    if short_names:
        names["shortNames"] = list(short_names)
    served = {
        "name": version,
        "served": True,
        "storage": True,
        "subresources": {"status": {}, **({"scale": _scale(scale, schema)} if scale else {})},
        "additionalPrinterColumns": shown,
        "schema": {"openAPIV3Schema": schema},
    }
    scope = "Namespaced" if namespaced else "Cluster"
    spec: Json = {"group": group, "names": names, "scope": scope, "versions": [served]}
    for other in versions:
        _add_version(spec, _definition_of(other, shared))
    _shorten([version["schema"]["openAPIV3Schema"] for version in spec["versions"]])
    head = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
    definition = {**head, "metadata": {"name": f"{plural}.{group}"}, "spec": spec}
    check_names(definition)
    return with_keep_annotations(definition)


@checked
def rule(expression: str, message: str) -> msgspec.Meta:
    """Return a CEL validation rule for a field, to be used in `Annotated`.

    The API server rejects values that violate the rule. In the expression, `self` is the value of the field, and
    `oldSelf` is the value before an update. A rule on a nested object can compare the fields of that object:
    `Annotated[Replicas, rule("self.min <= self.max", "min must be less than or equal to max")]`.

    :param expression: a CEL expression that is true for valid values; becomes an entry of ``x-kubernetes-validations``
    :param message: the error message, which the user sees after the path of the field
    """
    return msgspec.Meta(extra_json_schema={"x-kubernetes-validations": [{"rule": expression, "message": message}]})


def without_descriptions(schema: Json) -> Json:
    """Return a copy of a schema without descriptions and with sorted `required` lists.

    Compare such copies to find out whether two schemas allow the same objects.
    """
    result = copy.deepcopy(schema)
    parts = [result]
    while parts:
        part = parts.pop()
        part.pop("description", None)
        part.get("required", []).sort()
        parts += _children(part)
    return result


def _definition_of(version: object, options: Json) -> Mapping[str, Any]:
    if isinstance(version, Mapping) and version.get("kind") == "CustomResourceDefinition":
        return version
    if not isinstance(version, type):
        raise TypeError(f"versions: expected classes or results of crd(), got {brief_repr(version)}")
    try:
        return crd(version, **options)
    except ValueError as error:
        own = f"; to give it its own paths, pass crd({version.__name__}, ...) instead of the class"
        hint = own if str(error).startswith(("column", "scale")) else ""
        raise ValueError(f"versions: {version.__name__}: {error}{hint}") from None


def _add_version(spec: Json, definition: Mapping[str, Any]) -> None:
    other, kind = definition["spec"], spec["names"]["kind"]
    for field in ("group", "scope"):
        if other[field] != spec[field]:
            raise ValueError(f"versions: expected the {field} {spec[field]} of {kind}, got {other[field]}")
    if (other_kind := other["names"]["kind"]) != kind:
        raise ValueError(f'versions: expected the kind {kind}, got {other_kind}; add kind = "{kind}" to its class')
    for version in copy.deepcopy(other["versions"]):
        if any(known["name"] == version["name"] for known in spec["versions"]):
            raise ValueError(f"versions: {kind} has the version {version['name']} twice; set another api_version")
        spec["versions"].append({**version, "storage": False})
        stored, added = (without_descriptions(v["schema"]["openAPIV3Schema"]) for v in (spec["versions"][0], version))
        if added != stored:
            # The two versions have different schemas. The default conversion strategy (None) changes only apiVersion,
            # so fields that exist in only one version would be lost silently. Set the strategy Webhook, which makes the
            # API server reject the CRD until a conversion webhook is configured.
            spec["conversion"] = {"strategy": "Webhook"}


def _root_schema(described: Json, kind: str, namespaced: bool) -> Json:
    """Return the schema of a whole object.

    Raises TypeError if the class could not decode every object that the API server stores. That is the case if:

    - the class requires a status, which a new object does not have;
    - the class requires a metadata field that not every object has;
    - the class or its metadata forbids unknown fields, which the API server may add.
    """
    if "properties" not in described:
        raise TypeError(f"{kind}: expected a class with fields, such as a CustomResource")
    fields = described["properties"]
    metadata = fields.get("metadata", {})
    for path, part in ((kind, described), (f"{kind}.metadata", metadata)):
        if part.get("additionalProperties") is False:
            raise TypeError(f"{path}: must not forbid unknown fields, because the API server adds its own")
    for name in metadata.get("required", ()):
        if name not in _ALWAYS_IN_METADATA and not (name == "namespace" and namespaced):
            raise TypeError(f"{kind}.metadata.{name}: needs a default, because not every object has it")
    if "status" in described.get("required", ()):
        raise TypeError(f"{kind}.status: needs a default, because a new object has no status")
    schema = to_structural(described, kind)
    schema.setdefault("properties", {}).update({name: {"type": type_} for name, type_ in _ROOT.items()})
    status = schema["properties"].setdefault("status", {"type": "object", PRESERVE: True})
    if default := unobserved_status(schema):
        status["default"] = default
    return schema


def _check_empty_status(type_: type) -> None:
    """Raise TypeError if the default status cannot be constructed, for example because it has a required field."""
    for field in msgspec.structs.fields(type_) if issubclass(type_, msgspec.Struct) else ():
        if field.name == "status" and callable(field.default_factory):
            try:
                field.default_factory()
            except (TypeError, msgspec.ValidationError) as error:
                raise TypeError(f"{type_.__name__}.status: each field needs a default: {error}") from None


def _shorten(schemas: list[Json]) -> None:
    """Remove descriptions, the most deeply nested first, until the schemas together fit into `_SCHEMA_BYTES`."""
    levels = [schemas]
    while levels[-1]:
        levels.append([child for part in levels[-1] for child in _children(part)])
    while levels and len(msgspec.json.encode(schemas)) > _SCHEMA_BYTES:
        for part in levels.pop():
            part.pop("description", None)


def _children(schema: Json) -> list[Json]:
    values = [schema[keyword] for keyword in ("items", "additionalProperties") if keyword in schema]
    return [*schema.get("properties", {}).values(), *values]


def _column(title: str, path: str, schema: Mapping[str, Any]) -> dict[str, Any]:
    """Return a printer column. Its type is the type of the field at `path`, or "string" if `path` contains a filter."""
    if not path.startswith("."):
        raise ValueError(f"column {title!r}: expected a path such as '.spec.size', got {path!r}")
    field = _field(schema, path, f"column {title!r}") if re.fullmatch(_PLAIN_PATH, path) else {}
    type_ = "date" if field.get("format") == "date-time" else _COLUMN_TYPES.get(field.get("type", ""), "string")
    return {"name": title, "type": type_, "jsonPath": path}


def _scale(paths: Sequence[str], schema: Json) -> dict[str, str]:
    if not isinstance(paths, Sequence) or len(paths) not in (2, 3):
        raise ValueError(f"scale: expected two or three paths, got {paths!r}")
    result = {}
    for path, (name, roots, type_) in zip(paths, _SCALE, strict=False):
        is_path = path.startswith(roots) and re.fullmatch(_PLAIN_PATH, path)
        if not is_path or _field(schema, path, "scale").get("type", type_) != type_:
            raise ValueError(f"scale: expected a field of type {type_} below {' or '.join(roots)}, got {path!r}")
        result[name] = path
    return result


def _field(schema: Mapping[str, Any], path: str, subject: str) -> Mapping[str, Any]:
    """Return the schema of the field at `path`, or an empty schema if any field is allowed there.

    Raises ValueError if the path contains an unknown field name.
    """
    for name in path.removeprefix(".").split("."):
        known = schema.get("properties", {})
        if known and name not in known:
            raise ValueError(f"{subject}: there is no field {path}; {name!r} is not one of {', '.join(known)}")
        schema = known.get(name, {})
    return schema
