"""Converts between Unix time and the timestamps of the Kubernetes API, which are RFC 3339 times."""

import math
import re
import time
from datetime import UTC, datetime, timedelta
from functools import lru_cache

from informers.support.arguments import checked

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
_RFC3339 = re.compile(r"\d{4}-\d\d-\d\d[Tt]\d\d:\d\d:\d\d(\.\d+)?([Zz]|[+-]\d\d:\d\d)", re.ASCII)


@checked
def rfc3339(seconds: float) -> str:
    """Format a time as the API formats a ``metav1.Time``, which is in UTC and has whole seconds.

    :param seconds: Unix time, as from `time.time()`
    """
    return _rfc3339(math.floor(seconds))


@lru_cache(16)  # a server formats the same timestamp for all writes within one second
def _rfc3339(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def unix_time[T](text: object, default: T) -> float | T:
    """Convert an RFC 3339 time to Unix time. Return `default` if `text` is not such a time."""
    micros = parse_micro_time(text)
    return default if micros is None else micros / 1_000_000


def format_micro_time(micros: int) -> str:
    """Format microseconds since 1970 as the API's MicroTime, which is in UTC and always has six fractional digits."""
    moment = _EPOCH + micros * _MICROSECOND
    return moment.replace(tzinfo=None).isoformat(timespec="microseconds") + "Z"


def parse_micro_time(text: object) -> int | None:
    """Convert an RFC 3339 time to microseconds since 1970. Return None if `text` is not such a time.

    Fractional digits after the sixth are ignored.
    """
    if not (isinstance(text, str) and _RFC3339.fullmatch(text)):  # `fromisoformat` accepts other forms too
        return None
    try:
        moment = datetime.fromisoformat(text.upper())
    except ValueError:
        return None
    return (moment - _EPOCH) // _MICROSECOND
