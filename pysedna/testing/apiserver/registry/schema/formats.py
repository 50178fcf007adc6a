"""The formats of strings that the API server checks.

Kubernetes ignores a format that it does not know. So do we, and we also ignore those that CRDs have no use for, such as
`isbn` and `creditcard`.
"""

import ipaddress
import re
from collections.abc import Callable
from datetime import date
from functools import partial
from urllib.parse import urlsplit

from pysedna.testing.apiserver.store.naming import LABEL, subdomain_problem

_HEX, _BASE64 = "[0-9a-f]", "[a-z0-9+/]"
_HOST_LABEL = "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
_GO_DURATION = r"[-+]?(0|((\d+\.?\d*|\.\d+)(ns|us|µs|ms|s|m|h))+)"
_WORDED_DURATION = r".*\d\s*((ns|us|µs|ms|s|m|hr?|d|wk?)\b|(nano|micro|milli|sec|min|hour|day|week)).*"


def _pattern(pattern: str) -> Callable[[str], object]:
    return partial(re.fullmatch, pattern, flags=re.ASCII | re.IGNORECASE)


def _date(text: str) -> object:
    return _pattern(r"\d{4}-\d\d-\d\d")(text) and date.fromisoformat(text)


def _date_time(text: str) -> object:
    time = _pattern(r"T([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d+)?(Z|[+-]\d\d:\d\d)")
    return _date(text[:10]) and time(text[10:])


def _address(text: str) -> object:
    """Parse an IP address. Unlike Python, Kubernetes allows leading zeros, and no zone."""
    return "%" not in text and ipaddress.ip_address(re.sub(r"\b0+(?=\d)", "", text))


def _cidr(text: str) -> object:
    address, _, bits = text.partition("/")
    return _address(address) and bits.isdecimal() and int(bits) <= (128 if ":" in address else 32)


def _uri(text: str) -> object:
    parts = urlsplit(text)
    return (parts.scheme or text.startswith("/")) and " " not in parts.netloc and text.isprintable()


_FORMATS: dict[str, Callable[[str], object]] = {
    "byte": _pattern(f"(?=.)({_BASE64}{{4}})*({_BASE64}{{2}}==|{_BASE64}{{3}}=)?"),
    "cidr": _cidr,
    "date": _date,
    "datetime": _date_time,
    "duration": _pattern(f"{_GO_DURATION}|{_WORDED_DURATION}"),
    "email": _pattern(r"[^\s@<>]+@[^\s@<>]+|[^<>]*<[^\s@<>]+@[^\s@<>]+>"),
    "hostname": _pattern(rf"(?!.{{256}})([a-z0-9]-?[a-z0-9]{{0,62}}|({_HOST_LABEL}\.)+[a-z]{{2,63}})"),
    "ipv4": lambda text: "." in text and _address(text),
    "ipv6": lambda text: ":" in text and _address(text),
    "k8slongname": lambda text: subdomain_problem(text) is None,
    "k8sshortname": lambda text: len(text) <= 63 and LABEL.fullmatch(text),
    "mac": _pattern(rf"{_HEX}{{2}}([-:]){_HEX}{{2}}(\1{_HEX}{{2}}){{4}}|{_HEX}{{4}}(\.{_HEX}{{4}}){{2}}"),
    "uri": _uri,
    "uuid": _pattern(f"{_HEX}{{8}}(-?{_HEX}{{4}}){{3}}-?{_HEX}{{12}}"),
}


def has_format(text: str, name: str) -> bool:
    """Return whether a string has the format `name`, such as "date-time"."""
    check = _FORMATS.get(name.replace("-", ""))
    try:
        return check is None or bool(check(text))
    except ValueError:
        return False
