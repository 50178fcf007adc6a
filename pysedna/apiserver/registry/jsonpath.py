"""The JSONPath dialect of printer columns (k8s.io/client-go/util/jsonpath), translated for python-jsonpath."""

import json
import re
from functools import lru_cache
from typing import Any

import jsonpath

# Strings and numbers are matched so that their dots are skipped.
_FIELD = re.compile(r"""'[^']*'|"[^"]*"|[=<>]\s*-?[\d.]+|(?P<dots>\.\.?)(?P<name>(?:\\.|[\w/-])+)""")
_compile = lru_cache(maxsize=1000)(jsonpath.compile)


class JSONPath:
    """A compiled path, such as ``.status.conditions[-1:].type``. Raises ValueError if it cannot be parsed."""

    def __init__(self, text: str) -> None:
        try:
            self._path = _compile("$" + _FIELD.sub(_bracket, text.replace(".[", "[")))
        except jsonpath.JSONPathError as error:
            raise ValueError(f"invalid JSONPath {text!r}: {error.args[0]}") from error

    def find(self, value: Any) -> list[Any]:
        """Return all matching values, in order."""
        try:
            return self._path.findall(value)
        except jsonpath.JSONPathError:  # nested too deeply; Kubernetes leaves the cell empty after any error
            return []


def _bracket(match: re.Match[str]) -> str:
    r"""Turn ``.a\.b/c`` into ``["a.b/c"]``."""
    if match["name"] is None:
        return match[0]
    return (".." if match["dots"] == ".." else "") + json.dumps([match["name"].replace("\\", "")])
