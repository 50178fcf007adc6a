"""`parse_quantity`: reads amounts of memory and other resources, such as 512Mi."""

import math
import re
from decimal import MAX_EMAX, Context, Decimal

# The grammar of k8s.io/apimachinery/pkg/api/resource. A number may have a unit or an exponent, but never both.
_QUANTITY = re.compile(r"([+-]?(?:\d+(?:\.\d*)?|\.\d+))(?:([KMGTPE]i|[numkMGTPE])|[eE]([+-]?)0*(\d{1,19}))?", re.ASCII)
_UNITS = {unit: Decimal(1000) ** power for power, unit in enumerate([*"num", "", *"kMGTPE"], start=-3)}
_UNITS |= {f"{unit}i": Decimal(1024) ** power for power, unit in enumerate("KMGTPE", start=1)}
_ARITHMETIC = Context(Emax=MAX_EMAX)
_LIMIT = Decimal(2**63 - 1)
_QUOTA = re.compile(r"exceeded quota: \S+, requested: (\S+), used: \S+, limited: (\S+)")


def parse_quantity(quantity: str | int) -> int:
    """Return the value of a quantity such as 512Mi, rounded up and capped to the range of a 64-bit integer.

    Raises ValueError if the quantity is invalid.
    """
    return math.ceil(max(-_LIMIT, min(exact_quantity(quantity), _LIMIT)))


def exact_quantity(quantity: str | int) -> Decimal:
    """Return the exact value of a quantity such as 500m. Raises ValueError if it is invalid."""
    match = _QUANTITY.fullmatch(str(quantity))
    if match is None:
        raise ValueError(f"expected a quantity such as 512Mi, got {quantity!r}")
    number, unit, sign, digits = match.groups("")
    if unit:
        return _ARITHMETIC.multiply(Decimal(number), _UNITS[unit])
    # Kubernetes truncates the exponent to a signed 32-bit integer.
    exponent = (int(sign + (digits or "0")) + 2**31) % 2**32 - 2**31
    return Decimal(f"{number}e{exponent}")


def exceeds_whole_quota(message: str) -> bool:
    """Return whether an object was rejected for requesting more than a whole ResourceQuota, even an unused one.

    :param message: the message of the API server's error
    """
    if (quota := _QUOTA.search(message)) is None:
        return False
    requested, limited = map(_amounts, quota.groups())
    return any(requested[name] > limited[name] for name in requested.keys() & limited.keys())


def _amounts(text: str) -> dict[str, Decimal]:
    """Return the valid amounts in a list such as `cpu=2,pods=1`. An error message can quote any text of a user."""
    items = (item.partition("=") for item in text.split(","))
    return {name: exact_quantity(amount) for name, _, amount in items if _QUANTITY.fullmatch(amount)}
