"""Generates CustomResourceDefinitions from Python types.

`msgspec_types` and `pydantic_models` describe a type as JSON Schema without references, `structural` reduces that to
what the API server accepts, and `definition` adds names, columns and subresources. A schema may be stricter than its
type but never more lenient, so that the objects in a cluster can be decoded.
"""

from pysedna.crds.definition import crd, rule
from pysedna.crds.structural import structural_schema

__all__ = ["crd", "rule", "structural_schema"]
