"""Validation of names, labels and other metadata of all objects, including custom resources."""

import re
from collections.abc import Iterator

from informers import Json
from pysedna.testing.apiserver.store.failures import FieldError
from pysedna.testing.apiserver.store.types import ResourceType

LABEL = re.compile("[a-z0-9]([-a-z0-9]*[a-z0-9])?")
_SUBDOMAIN = re.compile(rf"{LABEL.pattern}(\.{LABEL.pattern})*")
_QUALIFIED = re.compile("([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]")
_BAD_SUBDOMAIN = (
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and "
    "end with an alphanumeric character (e.g. 'example.com', regex used for validation is "
    r"'[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
)
BAD_LABEL = (
    "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with "
    "an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is "
    "'[a-z0-9]([-a-z0-9]*[a-z0-9])?')"
)
_BAD_KEY = (
    "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric "
    "character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is "
    "'([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')"
)
_BAD_VALUE = (
    "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and "
    "end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is "
    "'(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')"
)
_ANNOTATIONS_SIZE = 1 << 18
_STANDARD_FINALIZERS = ("foregroundDeletion", "kubernetes", "orphan")
_LABEL_NAMES = frozenset({"namespaces", "services", "statefulsets.apps"})
_PATH_GROUPS = frozenset({"rbac.authorization.k8s.io", "certificates.k8s.io"})


def metadata_problems(resource: ResourceType, metadata: Json) -> Iterator[FieldError]:
    """Yield the problems with the metadata of an object that has a name."""
    problem = _name_problem(resource, metadata["name"])
    if problem:
        yield FieldError.invalid("metadata.name", metadata["name"], problem)
    prefix = metadata.get("generateName")
    if prefix and resource.group not in _PATH_GROUPS and not _SUBDOMAIN.fullmatch(f"{prefix}a"):
        yield FieldError.invalid("metadata.generateName", prefix, _BAD_SUBDOMAIN)
    yield from _common_problems(metadata)
    for index, finalizer in enumerate(metadata.get("finalizers") or []):
        if "/" not in finalizer and "." not in finalizer and finalizer not in _STANDARD_FINALIZERS:
            text = "name is neither a standard finalizer name nor is it fully qualified"
            yield FieldError.invalid(f"metadata.finalizers[{index}]", finalizer, text)


def embedded_metadata_problems(metadata: Json) -> Iterator[FieldError]:
    """Yield the problems with the metadata of a resource that a custom object embeds. It needs no name."""
    if problem := _path_segment_problem(name := metadata.get("name", "")):
        yield FieldError.invalid("metadata.name", name, problem)
    if (namespace := metadata.get("namespace")) and not LABEL.fullmatch(namespace):
        yield FieldError.invalid("metadata.namespace", namespace, BAD_LABEL)
    yield from _common_problems(metadata)


def _common_problems(metadata: Json) -> Iterator[FieldError]:
    yield from label_problems(metadata.get("labels"), "metadata.labels")
    yield from annotation_problems(metadata.get("annotations") or {})
    owners = metadata.get("ownerReferences") or []
    for index, owner in enumerate(owners):
        for field in ("apiVersion", "kind", "name", "uid"):
            if not owner.get(field):
                yield FieldError.required(f"metadata.ownerReferences[{index}].{field}", "must not be empty")
    if len(owners) > 1 and sum(bool(owner.get("controller")) for owner in owners) > 1:
        text = "Only one reference can have Controller set to true"
        yield FieldError("metadata.ownerReferences", f"Invalid value: {text}")


def _name_problem(resource: ResourceType, name: str) -> str | None:
    """Return why a name is invalid for the resource, or None if it is valid.

    Most resources require a DNS subdomain. Some require a DNS label, and some accept any valid URL path segment.
    """
    if resource.group in _PATH_GROUPS or resource.qualified == "ipaddresses.networking.k8s.io":
        return _path_segment_problem(name)
    if resource.qualified not in _LABEL_NAMES:
        return subdomain_problem(name)
    if "." in name:
        return "must not contain dots"
    if not LABEL.fullmatch(name):
        return BAD_LABEL
    return "must be no more than 63 characters" if len(name) > 63 else None


def _path_segment_problem(name: str) -> str | None:
    bad = next((part for part in "/%" if part in name), None)
    return f"may not be '{name}'" if name in (".", "..") else bad and f"may not contain '{bad}'"


def subdomain_problem(name: str) -> str | None:
    """Return why a name is not a lowercase DNS subdomain, or None if it is one."""
    if not _SUBDOMAIN.fullmatch(name):
        return _BAD_SUBDOMAIN
    return "must be no more than 253 characters" if len(name) > 253 else None


def label_problems(labels: Json | None, path: str) -> Iterator[FieldError]:
    for key, value in (labels or {}).items():
        if not _is_qualified(key):
            yield FieldError.invalid(path, key, _BAD_KEY)
        if value and not _QUALIFIED.fullmatch(value):
            yield FieldError.invalid(path, value, _BAD_VALUE)
        elif len(value) > 63:
            yield FieldError.invalid(path, value, "must be no more than 63 bytes")


def annotation_problems(annotations: Json) -> Iterator[FieldError]:
    for key in annotations:
        if not _is_qualified(key.lower()):
            yield FieldError.invalid("metadata.annotations", key, _BAD_KEY)
    if annotations and sum(len(text.encode()) for entry in annotations.items() for text in entry) > _ANNOTATIONS_SIZE:
        text = f"Too long: may not be more than {_ANNOTATIONS_SIZE} bytes"
        yield FieldError("metadata.annotations", text, "FieldValueTooLong")


def _is_qualified(key: str) -> bool:
    prefix, slash, name = key.rpartition("/")
    return (
        _QUALIFIED.fullmatch(name) is not None
        and len(name) <= 63
        and (not slash or _SUBDOMAIN.fullmatch(prefix) is not None)
    )
