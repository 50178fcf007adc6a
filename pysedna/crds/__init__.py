"""Generates CustomResourceDefinitions from Python types.

The modules `msgspec_types` and `pydantic_models` describe a type as JSON Schema without references. The module
`structural` reduces that schema to what the API server accepts. The module `definition` adds names, columns and
subresources. A schema may be stricter than its Python type but never more lenient, so that every object in the cluster
can be decoded.
"""

from pysedna.crds.definition import crd, rule
from pysedna.crds.structural import structural_schema

__all__ = ["crd", "rule", "structural_schema"]
