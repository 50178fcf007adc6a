"""Compiles and evaluates CEL expressions, for the rules of custom resources and the match conditions of webhooks."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Any

from cel_expr_python import cel
from cel_expr_python.ext import ext_optional, ext_strings

BOOL, STRING = cel.Type.BOOL, cel.Type.STRING
UNKNOWN = cel.Type.DYN
"""The type of a field, for example."""


class Expressions:
    """Expressions with these variables, whose fields have no types. Up to 1000 are kept compiled."""

    def __init__(self, *variables: str) -> None:
        environment = cel.NewEnv(
            variables=dict.fromkeys(variables, cel.Type.DYN),
            extensions=[ext_optional.ExtOptional(), ext_strings.ExtStrings()],
        )
        self._compiled = lru_cache(maxsize=1000)(environment.compile)

    def compile_error(self, expression: str, *types: cel.Type) -> str:
        """Return what is wrong with an expression that must have one of these types, or ""."""
        try:
            found = self._compiled(expression).return_type()
        except RuntimeError as error:
            return f"compilation failed: {error}"
        if found in types:
            return ""
        return f"must evaluate to {types[0].name().lower()}, not {found.name().lower()}"

    def evaluate(self, expression: str, variables: Mapping[str, Any]) -> object:
        """Return the value. Raises RuntimeError if there is none, for example because a field is missing."""
        result = self._compiled(expression).eval(data=variables)
        if result.type() == cel.Type.ERROR:
            raise RuntimeError(result.value())
        return result.value()
