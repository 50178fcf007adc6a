"""Loopback addresses for Services, pods and nodes, on which processes of this machine can listen."""

from __future__ import annotations

import zlib
from collections.abc import Iterable

SERVICES, PODS, NODES = 64, 128, 192
"""The second byte of the first address of each block."""
_SIZE = (1 << 22) - 1  # without the last address of 127.0.0.0/8, the broadcast address


def loopback_address(block: int, seed: str, taken: Iterable[str]) -> str:
    """Return an address in `block` that is not in `taken`. The choice is derived from `seed`.

    Clusters on the same machine do not know each other's addresses. If the seeds are random values such as UIDs, two
    clusters hardly ever choose the same address.
    """
    used, first = set(taken), zlib.crc32(seed.encode())
    numbers = ((first + step) % _SIZE for step in range(_SIZE))
    addresses = (f"127.{block + (number >> 16)}.{number >> 8 & 255}.{number & 255}" for number in numbers)
    return next(address for address in addresses if address not in used)
