"""The schemas of values that are encoded as JSON strings, such as dates and UUIDs.

The schemas use patterns, because the API server's `format` checks accept values that Python cannot parse. Examples are
the year 0, the UTC offset +99:99, and UUIDs that lack some of their hyphens.
"""

from collections.abc import Mapping

_DATE = r"([1-9]\d{3}|0[1-9]\d\d|00[1-9]\d|000[1-9])-\d\d-\d\d"
_MINUTE = r"([01]\d|2[0-3]):[0-5]\d"
_TIME = rf"{_MINUTE}:[0-5]\d(\.\d{{1,9}})?"
_ZONE = rf"(Z|[+-]{_MINUTE})"
_DAYS, _HOURS, _MINUTES, _SECONDS = r"(\d{1,6}D)", r"(\d{1,5}H)", r"(\d{1,6}M)", r"(\d{1,8}(\.\d{1,6})?S)"
_WITHIN_DAY = f"(T({_HOURS}{_MINUTES}?{_SECONDS}?|{_MINUTES}{_SECONDS}?|{_SECONDS}))"
_HEX = "[0-9a-fA-F]"
_BASE64 = "[A-Za-z0-9+/]"


def _string(pattern: str, format: str = "") -> Mapping[str, object]:
    keywords = {"format": format} if format else {}
    return {"type": "string", "pattern": f"^{pattern}$", **keywords}


FORMATS: Mapping[str, Mapping[str, object]] = {
    "date-time": _string(f"{_DATE}T{_TIME}{_ZONE}", format="date-time"),
    "date": _string(_DATE, format="date"),
    "time": _string(f"{_TIME}{_ZONE}?"),
    # An ISO 8601 duration. The API server's format "duration" cannot be used, because it expects Go's syntax.
    "duration": _string(f"-?P({_DAYS}{_WITHIN_DAY}?|{_WITHIN_DAY})"),
    "uuid": _string(f"{_HEX}{{8}}(-{_HEX}{{4}}){{3}}-{_HEX}{{12}}"),
    "decimal": _string(r"-?\d+(\.\d+)?([eE][+-]?\d{1,4})?"),
    "base64": _string(f"({_BASE64}{{4}})*({_BASE64}{{2}}==|{_BASE64}{{3}}=)?"),
    "path": {"type": "string"},
    "password": {"type": "string"},
}
