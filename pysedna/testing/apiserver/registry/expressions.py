"""Compiles and evaluates CEL expressions, for the rules of custom resources and the match conditions of webhooks.

The CEL engine, cel-expr-python, is large, so it is imported on first use. It is also optional: only its makers can
build it, and a new Python has to wait for their wheels.
"""

import re
from collections.abc import Callable, Mapping
from functools import cached_property, lru_cache
from importlib.util import find_spec
from typing import Any

from pysedna.testing.apiserver.store.failures import UNSUPPORTED

BOOL, STRING = "BOOL", "STRING"
UNKNOWN = "DYN"
"""The type of an expression whose type is not known at compile time, such as a field access."""
NO_ENGINE = 'cel-expr-python is not installed (see "Without CEL or RE2" in docs/start/install.md)'
# Matches the errors about CEL functions that we lack, because they belong to Kubernetes' libraries or to an extension.
_MISSING_LIBRARY = re.compile(
    "undeclared reference to '(isURL|url|isQuantity|quantity|isIP|ip|isCIDR|cidr|isSemver|semver|format|sets"
    "|find|findAll|isSorted|sum|min|max|unwrap|unwrapOpt"
    "|all|exists|existsOne|exists_one|transformList|transformMap|transformMapEntry)'"  # the two-variable macros
    "|no matching overload for '(indexOf|lastIndexOf)'"  # the overloads for lists
)


def has_engine() -> bool:
    """Return whether the CEL engine is installed. Without the engine, no expression can be evaluated."""
    return find_spec("cel_expr_python") is not None


def unsupported_function(error: Exception) -> str:
    """Return the name of the CEL function that caused `error`, if only a real API server has that function.

    Return "" for any other error.
    """
    found = _MISSING_LIBRARY.search(str(error))
    return (found[1] or found[2]) if found else ""


class Expressions:
    """Compiles and evaluates CEL expressions that use the given variables.

    The variables and their fields are dynamically typed. Up to 1000 compiled expressions are cached.
    """

    def __init__(self, *variables: str) -> None:
        self._variables = variables

    @cached_property
    def _compiled(self) -> Callable[[str], Any]:
        from cel_expr_python import cel
        from cel_expr_python.ext import ext_lists, ext_optional, ext_strings

        environment = cel.NewEnv(
            variables=dict.fromkeys(self._variables, cel.Type.DYN),
            extensions=[ext_lists.ExtLists(), ext_optional.ExtOptional(), ext_strings.ExtStrings()],
        )
        return lru_cache(maxsize=1000)(environment.compile)

    def compile_error(self, expression: str, *types: str, skippable: bool = False) -> str:
        """Return an error message if an expression does not compile or its result type is not in `types`, else "".

        An expression that only a real API server can evaluate is reported as an error, unless `skippable` is set. That
        applies if the expression calls a function that we lack, or if the engine is missing.
        """
        if not has_engine():
            return "" if skippable else f"{NO_ENGINE}, so the expression is {UNSUPPORTED}"
        try:
            found = self._compiled(expression).return_type().name()
        except RuntimeError as error:
            if function := unsupported_function(error):
                return "" if skippable else f"the function {function!r} is {UNSUPPORTED}"
            return f"compilation failed: {error}"
        if found in types:
            return ""
        return f"must evaluate to {types[0].lower()}, not {found.lower()}"

    def evaluate(self, expression: str, variables: Mapping[str, Any]) -> object:
        """Return the value of an expression. Raises RuntimeError if evaluation fails, as for a missing field."""
        result = self._compiled(expression).eval(data=variables)
        if result.type().name() == "ERROR":
            raise RuntimeError(result.value())
        return result.value()
