"""Compiles and evaluates CEL expressions, for the rules of custom resources and the match conditions of webhooks."""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Any

from cel_expr_python import cel
from cel_expr_python.ext import ext_lists, ext_optional, ext_strings

from pysedna.testing.apiserver.store.failures import UNSUPPORTED

BOOL, STRING = cel.Type.BOOL, cel.Type.STRING
UNKNOWN = cel.Type.DYN
"""The type of a field, for example."""
# How the compiler fails on the libraries of Kubernetes, and on extensions that are not loaded here.
_MISSING_LIBRARY = re.compile(
    "undeclared reference to '(isURL|url|isQuantity|quantity|isIP|ip|isCIDR|cidr|isSemver|semver|format|sets"
    "|find|findAll|isSorted|sum|min|max|unwrap|unwrapOpt"
    "|all|exists|existsOne|exists_one|transformList|transformMap|transformMapEntry)'"  # those with two variables
    "|no matching overload for '(indexOf|lastIndexOf)'"  # those of lists
)


def unsupported_function(error: Exception) -> str:
    """Return the function that a real API server has and whose absence caused an error, or ""."""
    found = _MISSING_LIBRARY.search(str(error))
    return (found[1] or found[2]) if found else ""


class Expressions:
    """Expressions with these variables, whose fields have no types. Up to 1000 are kept compiled."""

    def __init__(self, *variables: str) -> None:
        environment = cel.NewEnv(
            variables=dict.fromkeys(variables, cel.Type.DYN),
            extensions=[ext_lists.ExtLists(), ext_optional.ExtOptional(), ext_strings.ExtStrings()],
        )
        self._compiled = lru_cache(maxsize=1000)(environment.compile)

    def compile_error(self, expression: str, *types: cel.Type, skippable: bool = False) -> str:
        """Return what is wrong with an expression that must have one of these types, or "".

        If it is `skippable`, it may use functions that only a real API server has.
        """
        try:
            found = self._compiled(expression).return_type()
        except RuntimeError as error:
            if function := unsupported_function(error):
                return "" if skippable else f"the function {function!r} is {UNSUPPORTED}"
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
