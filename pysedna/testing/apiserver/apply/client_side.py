"""Handles the annotation of client-side `kubectl apply`, so that kubectl can switch to server-side apply.

The annotation `kubectl.kubernetes.io/last-applied-configuration` records the last configuration that was applied
client-side. When kubectl later uses server-side apply, kubectl can take ownership of the fields in that configuration
without causing conflicts.
"""

import msgspec

from informers import Json
from pysedna.testing.apiserver import documents
from pysedna.testing.apiserver.apply.fields import Fields, applied_fields, compare, difference
from pysedna.testing.apiserver.apply.schema import Schema

KUBECTL = "kubectl"
"""The field manager of kubectl's server-side apply.

This field manager takes over the fields that were set by client-side apply. Each apply by this field manager also
updates the last-applied-configuration annotation, if the object has one.
"""
ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration"


def unchanged_fields(schema: Schema, live: Json) -> Fields:
    """Return the fields that client-side apply has set, except for fields that another manager changed later."""
    annotation = ((live.get("metadata") or {}).get("annotations") or {}).get(ANNOTATION)
    try:
        last = documents.read(annotation) if annotation else {}
    except ValueError:  # any client can write the annotation, so it might not be valid JSON
        return {}
    if not isinstance(last, dict) or last.get("apiVersion") != live["apiVersion"]:
        return {}
    changed, removed = compare(schema, last, live)
    return difference(difference(applied_fields(schema, last), changed), removed)


def annotate(obj: Json, config: Json) -> Json:
    """Return `obj` with its last-applied-configuration annotation set to `config`, which kubectl has just applied.

    An object without the annotation is returned unchanged.
    """
    metadata = obj["metadata"]
    if ANNOTATION not in (metadata.get("annotations") or {}):
        return obj
    last, given = dict(config), dict(config.get("metadata") or {})
    if "annotations" in given:
        given["annotations"] = {name: value for name, value in given["annotations"].items() if name != ANNOTATION}
    last["metadata"] = given
    text = msgspec.json.encode(last, order="sorted").decode() + "\n"
    return {**obj, "metadata": {**metadata, "annotations": {**metadata["annotations"], ANNOTATION: text}}}
