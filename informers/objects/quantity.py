"""`parse_quantity`: reads amounts of memory and other resources, such as 512Mi."""

from __future__ import annotations

import math
import re
from decimal import Decimal

__all__ = ["exact_quantity", "parse_quantity"]

_UNITS = {"": Decimal(1), "m": Decimal("0.001"), "k": Decimal(1000)}
_UNITS |= {unit: Decimal(1000) ** power for power, unit in enumerate("MGTPE", 2)}
_UNITS |= {f"{unit}i": Decimal(1024) ** power for power, unit in enumerate("KMGTPE", 1)}


def parse_quantity(quantity: str | int) -> int:
    """Return the value of a quantity such as 512Mi, rounded up. Raises ValueError if it is invalid."""
    return math.ceil(exact_quantity(quantity))


def exact_quantity(quantity: str | int) -> Decimal:
    """Return the exact value of a quantity such as 500m. Raises ValueError if it is invalid."""
    found = re.fullmatch(r"([+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?)([a-zA-Z]*)", str(quantity), re.ASCII)
    if found is None or found[2] not in _UNITS:
        raise ValueError(f"expected a quantity such as 512Mi, got {quantity!r}")
    return Decimal(found[1]) * _UNITS[found[2]]
