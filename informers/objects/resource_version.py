"""`is_older`: compares resourceVersions, as numbers of any length. No I/O."""

from __future__ import annotations


def is_older(version: str, than: str) -> bool:
    """Whether both versions are numbers and the first is lower. Other versions can only be compared for equality."""
    return is_numeric_version(version) and is_numeric_version(than) and _order(version) < _order(than)


def is_numeric_version(version: str) -> bool:
    """Whether a version is a number, and can be compared with others."""
    return version.isdecimal() and version.isascii()


def _order(version: str) -> tuple[int, str]:
    # Compared as text, because int() rejects numbers with thousands of digits, which a server could send.
    digits = version.lstrip("0")
    return len(digits), digits


def has_reached(version: str, target: str) -> bool:
    """Whether `version` is `target`, or is known to be newer."""
    return version == target or (
        is_numeric_version(version) and is_numeric_version(target) and not is_older(version, target)
    )
