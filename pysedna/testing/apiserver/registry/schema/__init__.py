"""Structural schemas of custom resources: pruning, defaulting and validation of objects.

- `values` walks through an object together with its schema, and with its state before an update.
- `decoding` prunes an object, and fills in defaults.
- `validation` checks the OpenAPI keywords and the extensions of Kubernetes, and `formats` the formats of strings.
- `rules` evaluates the CEL rules.

A schema can have megabytes, of which an object uses little. So every function follows the object, and nothing is
compiled in advance. The test `tests/conformance/test_random_schemas.py` compares the results with a real API server.
"""

from informers import Json
from pysedna.testing.apiserver.registry.schema import decoding, rules, validation
from pysedna.testing.apiserver.registry.schema.values import ABSENT, INT_OR_STRING, PRESERVE, Value
from pysedna.testing.apiserver.store import FieldError

__all__ = ["INT_OR_STRING", "PRESERVE", "StructuralSchema"]

# After an error with one of these reasons, CEL rules are not evaluated, because a value might have an unexpected type.
_BLOCKING = frozenset(f"FieldValue{what}" for what in ("NotSupported", "Required", "TooLong", "TooMany", "TypeInvalid"))


class StructuralSchema:
    """An openAPIV3Schema."""

    def __init__(self, schema: Json) -> None:
        self._schema = schema
        self.skipped_rules: dict[str, str] = {}
        """The CEL rules and patterns that `problems` has skipped so far, with the reasons."""

    def prune(self, obj: Json) -> tuple[Json, list[str]]:
        """Return a copy of the object without what the schema does not specify, and the paths of the unknown fields."""
        return decoding.prune(obj, self._schema)

    def default(self, obj: Json) -> Json:
        """Return a copy of the object with defaults for missing fields, and for nulls that the schema forbids."""
        result: Json = decoding.with_defaults(obj, self._schema)
        return result

    def problems(self, obj: Json, old: Json | None = None, subresource: str | None = None) -> list[FieldError]:
        """Return the validation errors of an object, ordered by field. `old` is the object before an update."""
        root = Value(obj, ABSENT if old is None else old, self._schema)
        written = [root] if subresource is None else [each for each in root.children if each.path == subresource]
        found = [problem for each in written for problem in validation.problems(each, self.skipped_rules)]
        found += validation.embedded_problems(root, types_only=subresource is not None)
        repeated = list(validation.duplicates(root))
        # If any list of the old object already had duplicate items, tolerate duplicates in all lists of the new object.
        if repeated and not any(validation.duplicates(Value(old, ABSENT, self._schema))):
            found += repeated
        if not any(problem.reason in _BLOCKING for problem in found):
            found += rules.problems(root, self.skipped_rules)
        elif rules.has_rules(self._schema):
            found.append(rules.UNCHECKED)
        return sorted(dict.fromkeys(found), key=lambda problem: problem.field)
