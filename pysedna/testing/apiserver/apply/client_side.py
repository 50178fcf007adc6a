"""Handles the annotation of client-side `kubectl apply`, so that kubectl can switch to server-side apply.

The annotation records the last applied configuration. kubectl may take over the fields in it without conflicts.
"""

from __future__ import annotations

import msgspec

from informers import Json
from pysedna.testing.apiserver import documents
from pysedna.testing.apiserver.apply.fields import Fields, applied_fields, compare, difference
from pysedna.testing.apiserver.apply.schema import Schema

KUBECTL = "kubectl"
"""The field manager of kubectl's server-side apply.

This manager takes over the fields set by client-side apply, and its requests keep the annotation up to date.
"""
ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration"


def unchanged_fields(schema: Schema, live: Json) -> Fields:
    """Return the fields that client-side apply has set and no other manager has changed since."""
    annotation = ((live.get("metadata") or {}).get("annotations") or {}).get(ANNOTATION)
    try:
        last = documents.read(annotation) if annotation else {}
    except ValueError:  # any client can write the annotation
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
