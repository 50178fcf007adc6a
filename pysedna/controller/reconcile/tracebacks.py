"""`TracebackLog`: decides whether to log the traceback of a failed reconcile, so that its retries do not repeat it."""

from __future__ import annotations

import traceback

_LIMIT = 1000


class TracebackLog:
    """Remembers the tracebacks that a controller has logged. Thread-safe; a race may log a traceback twice.

    Errors have the same traceback if their types and all lines of code are the same. Their messages may differ.
    """

    def __init__(self) -> None:
        self._logged: set[tuple[str, ...]] = set()

    def reference(self, error: Exception) -> str | None:
        """Return None if the traceback of `error` must be logged now, else a reference to the one logged before.

        The reference is "" for an error without a traceback, which was returned instead of raised.
        """
        lines = _lines_of_code(error)
        if not lines:
            return ""
        traced = (type(error).__name__, *lines)
        if traced in self._logged:
            return f" ({lines[-1]}; traceback logged before)"
        if len(self._logged) >= _LIMIT:
            self._logged.clear()
        self._logged.add(traced)
        return None


def _lines_of_code(error: Exception) -> list[str]:
    """Return each `File "x.py", line 1, in f` of the traceback, including those of causes and grouped exceptions."""
    parts = [part.lstrip(" |") for part in traceback.format_exception(error)]
    return [part.partition("\n")[0] for part in parts if part.startswith("File ")]
