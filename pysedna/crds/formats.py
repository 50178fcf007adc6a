"""The schemas of values that JSON holds as strings.

Each has a pattern, because the formats of the API server accept more than Python parses: the year 0, the offset +99:99,
UUIDs that lack some of their hyphens.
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
    "duration": _string(f"-?P({_DAYS}{_WITHIN_DAY}?|{_WITHIN_DAY})"),  # ISO 8601; the server's format is that of Go
    "uuid": _string(f"{_HEX}{{8}}(-{_HEX}{{4}}){{3}}-{_HEX}{{12}}"),
    "decimal": _string(r"-?\d+(\.\d+)?([eE][+-]?\d{1,4})?"),
    "base64": _string(f"({_BASE64}{{4}})*({_BASE64}{{2}}==|{_BASE64}{{3}}=)?"),
    "path": {"type": "string"},
    "password": {"type": "string"},
}
