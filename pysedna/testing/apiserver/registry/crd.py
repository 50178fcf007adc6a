"""CustomResourceDefinitions: validation, defaults, status, and the kinds that they define.

A CustomResourceDefinition gets the condition Established as soon as it is created. If a definition uses a feature that
the embedded cluster lacks, such as conversion webhooks, the cluster rejects the definition instead of silently ignoring
the feature.
"""

import re
from collections.abc import Iterator

from informers import Json
from pysedna.crds.patterns import syntax_error
from pysedna.testing.apiserver.builtin.schemas import lazy_schema
from pysedna.testing.apiserver.registry.jsonpath import JSONPath
from pysedna.testing.apiserver.registry.kinds import SERVED, Column, CustomVersion, Kind, Scale
from pysedna.testing.apiserver.registry.schema import StructuralSchema
from pysedna.testing.apiserver.registry.schema.rules import definition_problems
from pysedna.testing.apiserver.registry.schema.validation import JUNCTORS
from pysedna.testing.apiserver.registry.schema.values import INT_OR_STRING, LIST_TYPE, MAP_KEYS, PRESERVE
from pysedna.testing.apiserver.store import FieldError, ResourceType, invalid
from pysedna.testing.apiserver.store.failures import UNSUPPORTED

CLEANUP_FINALIZER = "customresourcecleanup.apiextensions.k8s.io"
NO_CONVERSION = (
    'conversion webhooks need a real API server: use --control-plane real, or LocalCluster(control_plane="real")'
)
_GROUP = "apiextensions.k8s.io"
_SCALE_PATHS = ("specReplicasPath", "statusReplicasPath", "labelSelectorPath")
_TYPES = ("array", "boolean", "integer", "number", "object", "string")


def set_defaults(crd: Json) -> Json:
    """Return a CustomResourceDefinition with default values for its optional names and its conversion strategy."""
    spec = dict(crd.get("spec") or {})
    names = dict(spec.get("names") or {})
    kind = names.get("kind") or ""
    names.setdefault("singular", kind.lower())
    names.setdefault("listKind", f"{kind}List")
    spec["names"] = names
    spec.setdefault("conversion", {"strategy": "None"})
    return {**crd, "spec": spec}


def prepare(crd: Json, old: Json | None, *, now: str) -> Json:
    """Validate a CustomResourceDefinition, and return it with its defaults and status.

    Raises `InvalidError` if the definition is invalid.
    """
    crd = set_defaults(crd)
    spec, names = crd["spec"], crd["spec"]["names"]
    problems = list(_problems(crd))
    if old is not None:
        problems += _changes(old["spec"], spec)
    if problems:
        raise invalid(_GROUP, "CustomResourceDefinition", crd["metadata"]["name"], problems)
    status = dict((old or {}).get("status") or {})
    storage = next(version["name"] for version in spec["versions"] if version["storage"])
    stored = status.get("storedVersions") or []
    crd["status"] = {
        "conditions": status.get("conditions") or _conditions(now),
        "acceptedNames": names,
        "storedVersions": stored if storage in stored else [*stored, storage],
    }
    if old is None:
        metadata = crd["metadata"]
        finalizers = [*(metadata.get("finalizers") or []), CLEANUP_FINALIZER]
        crd["metadata"] = {**metadata, "finalizers": list(dict.fromkeys(finalizers))}
    return crd


def kinds(crd: Json) -> list[Kind]:
    """Return one `Kind` for each version that a stored CustomResourceDefinition serves."""
    spec, names = crd["spec"], crd["spec"]["names"]
    storage = next(version for version in spec["versions"] if version.get("storage"))
    served = []
    for version in spec["versions"]:
        if not version.get("served") or version["name"] in webhook_versions(crd):
            continue
        subresources = version.get("subresources") or {}
        resource = ResourceType(
            spec["group"],
            storage["name"],
            names["kind"],
            names["plural"],
            spec["scope"] == "Namespaced",
            subresources=frozenset({"status"} & set(subresources)),
            generation=True,
            unconditional_update=False,
            fields=tuple(field["jsonPath"].lstrip(".") for field in version.get("selectableFields") or ()),
            schema=lazy_schema(version["schema"]["openAPIV3Schema"]),
        )
        served.append(
            Kind(
                resource,
                version["name"],
                names["singular"],
                names["listKind"],
                tuple(names.get("shortNames") or ()),
                tuple(names.get("categories") or ()),
                tuple(sorted(subresources)),
                custom=_custom(version),
            )
        )
    return served


def webhook_versions(crd: Json) -> list[str]:
    """Return the API versions that a CustomResourceDefinition can serve only through a conversion webhook.

    The function `prepare` rejects a definition that has a conversion webhook. But a `FakeClient` serves its initial
    definitions without calling `prepare`. So only a `FakeClient` can have such a definition.
    """
    spec = crd["spec"]
    converted = (spec.get("conversion") or {}).get("strategy") == "Webhook"
    return [version["name"] for version in spec["versions"] if converted and not version.get("storage")]


def _custom(version: Json) -> CustomVersion:
    openapi = version["schema"]["openAPIV3Schema"]
    scale = (version.get("subresources") or {}).get("scale")
    paths = None
    if scale is not None:
        paths = Scale(*(scale.get(name, "").lstrip(".") for name in _SCALE_PATHS))
    return CustomVersion(StructuralSchema(openapi), openapi, tuple(_columns(version)), paths)


def _columns(version: Json) -> Iterator[Column]:
    """Yield the printer columns of one version of a CustomResourceDefinition.

    A real API server accepts a column whose JSONPath it cannot parse, but omits that column and all later columns from
    its tables. This function does the same.
    """
    if not version.get("additionalPrinterColumns"):
        yield Column("Age", "date", JSONPath(".metadata.creationTimestamp"))
    for column in version.get("additionalPrinterColumns") or ():
        try:
            path = JSONPath(column["jsonPath"])
        except ValueError:
            return
        default = f"Custom resource definition column (in JSONPath format): {column['jsonPath']}"
        description = column.get("description") or default
        yield Column(
            column["name"], column["type"], path, column.get("format", ""), description, column.get("priority", 0)
        )


def _conditions(now: str) -> list[Json]:
    texts = {
        "NamesAccepted": ("NoConflicts", "no conflicts found"),
        "Established": ("InitialNamesAccepted", "the initial names have been accepted"),
    }
    return [
        {"type": type, "status": "True", "lastTransitionTime": now, "reason": reason, "message": message}
        for type, (reason, message) in texts.items()
    ]


def _problems(crd: Json) -> Iterator[FieldError]:
    spec, name = crd["spec"], crd["metadata"].get("name", "")
    names, versions = spec["names"], spec.get("versions") or []
    if name != f"{names.get('plural')}.{spec.get('group')}":
        yield FieldError.invalid("metadata.name", name, 'must be spec.names.plural+"."+spec.group')
    for field in ("plural", "kind"):
        if not names.get(field):
            yield FieldError.required(f"spec.names.{field}")
    if any(spec.get("group") == kind.resource.group for kind in SERVED):
        yield FieldError.invalid("spec.group", spec.get("group"), "is a group of built-in kinds")
    if spec.get("scope") not in ("Cluster", "Namespaced"):
        yield FieldError.unsupported("spec.scope", spec.get("scope", ""), ["Cluster", "Namespaced"])
    if (strategy := (spec["conversion"] or {}).get("strategy")) == "Webhook":
        yield FieldError.invalid("spec.conversion.strategy", strategy, NO_CONVERSION)
    elif strategy != "None":
        yield FieldError.unsupported("spec.conversion.strategy", strategy or "", ["None", "Webhook"])
    for index, version in enumerate(versions):
        yield from _version_problems(version, f"spec.versions[{index}]")
    if not any(version.get("served") for version in versions):
        yield FieldError("spec.versions", f"Invalid value: no version is served: {UNSUPPORTED}")
    if sum(bool(version.get("storage")) for version in versions) != 1:
        yield FieldError("spec.versions", "Invalid value: must have exactly one version marked as storage version")


def _version_problems(version: Json, path: str) -> Iterator[FieldError]:
    if not re.fullmatch(r"[a-z]([-a-z0-9]*[a-z0-9])?", str(version.get("name", ""))):
        yield FieldError.invalid(f"{path}.name", version.get("name", ""), "a DNS-1035 label must be given")
    version.setdefault("storage", False)
    openapi = (version.get("schema") or {}).get("openAPIV3Schema")
    where = f"{path}.schema.openAPIV3Schema"
    if not isinstance(openapi, dict):
        yield FieldError.required(where)
        return
    if openapi.get("type") != "object" and (openapi.get("type") or not openapi.get(PRESERVE)):
        yield FieldError.invalid(f"{where}.type", openapi.get("type", ""), "must be object at the root")
    unusable = [*_value_problems(openapi, where)]
    yield from unusable or _structure_problems(openapi, where)
    for index, column in enumerate(version.get("additionalPrinterColumns") or ()):
        column_path = f"{path}.additionalPrinterColumns[{index}]"
        for field in ("name", "type", "jsonPath"):
            if not column.get(field):
                yield FieldError.required(f"{column_path}.{field}")
        text = str(column.get("jsonPath", ""))
        if not text.startswith("."):
            yield FieldError.invalid(f"{column_path}.jsonPath", text, "must be a simple json path starting with .")


def _value_problems(schema: Json, path: str) -> Iterator[FieldError]:
    """Check the parts of a schema that object validation relies on, such as type names and regular expressions."""
    if schema.get("type") and schema["type"] not in _TYPES:
        yield FieldError.unsupported(f"{path}.type", schema["type"], _TYPES)
    if schema.get("pattern") and (error := syntax_error(schema["pattern"])):
        text = f"must be a valid regular expression, but isn't: {error}"
        yield FieldError.invalid(f"{path}.pattern", schema["pattern"], text)
    if schema.get("multipleOf") == 0:
        yield FieldError.invalid(f"{path}.multipleOf", 0, "must be greater than 0")
    children = _children(schema)
    children |= {f"{word}[{index}]": branch for word in JUNCTORS for index, branch in enumerate(schema.get(word) or ())}
    if schema.get("not"):
        children["not"] = schema["not"]
    for name, child in children.items():
        yield from _value_problems(child, f"{path}.{name}")


def _structure_problems(schema: Json, path: str, *, has_old: bool = True) -> Iterator[FieldError]:
    """Check that a schema declares a type for every value that needs one, and that its defaults are valid.

    `has_old` says whether an update can look up the previous value of the field that `schema` describes. `has_old` is
    False inside a list that is not of type "map", because such a list has no keys that pair old items with new items.
    """
    for word in ("$ref", "uniqueItems"):
        if schema.get(word):
            yield FieldError.forbidden(f"{path}.{word}", UNSUPPORTED)
    yield from definition_problems(schema, path, has_old=has_old)
    if schema.get("type") == "array" and "items" not in schema:
        yield FieldError.required(f"{path}.items", "must be specified")
    if schema.get(LIST_TYPE) == "map" and not schema.get(MAP_KEYS):
        yield FieldError.required(f"{path}.{MAP_KEYS}", f"must not be empty if {LIST_TYPE} is map")
    if "default" in schema:
        for problem in StructuralSchema(schema).problems(schema["default"]):
            yield FieldError(f"{path}.default", problem.message)
    if not any(schema.get(word) for word in ("type", INT_OR_STRING, PRESERVE)):
        yield FieldError.required(f"{path}.type", "must not be empty for specified object fields")
    has_old = has_old and (schema.get("type") != "array" or schema.get(LIST_TYPE) == "map")
    for name, child in _children(schema).items():
        yield from _structure_problems(child, f"{path}.{name}", has_old=has_old)


def _children(schema: Json) -> dict[str, Json]:
    """Return the schemas of the fields or items of an object or array, keyed by their relative paths."""
    children = {f"properties[{name}]": child for name, child in (schema.get("properties") or {}).items()}
    return children | {
        name: schema[name] for name in ("items", "additionalProperties") if isinstance(schema.get(name), dict)
    }


def _changes(old: Json, new: Json) -> Iterator[FieldError]:
    for field in ("group", "scope"):
        if old[field] != new.get(field):
            yield FieldError.invalid(f"spec.{field}", new.get(field), "field is immutable")
    for field in ("plural", "kind"):
        if old["names"][field] != new["names"].get(field):
            yield FieldError.invalid(f"spec.names.{field}", new["names"].get(field), "field is immutable")
