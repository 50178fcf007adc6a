"""`is_older`: compares resourceVersions, as numbers of any length. No I/O."""


def is_older(version: str, than: str) -> bool:
    """Return whether both versions are numbers and `version` is lower than `than`.

    Versions that are not numbers have no order. They can only be compared for equality.
    """
    return is_numeric_version(version) and is_numeric_version(than) and _order(version) < _order(than)


def is_numeric_version(version: str) -> bool:
    """Return whether a resourceVersion is a number, so that it can be ordered against other numeric versions."""
    return version.isdecimal() and version.isascii()


def _order(version: str) -> tuple[int, str]:
    # Compare the numbers first by their number of digits and then as text. `int()` is not used, because it rejects a
    # number with thousands of digits, and a server could send such a resourceVersion.
    digits = version.lstrip("0")
    return len(digits), digits


def has_reached(version: str, target: str) -> bool:
    """Return whether `version` equals `target` or is known to be newer."""
    return version == target or (
        is_numeric_version(version) and is_numeric_version(target) and not is_older(version, target)
    )
