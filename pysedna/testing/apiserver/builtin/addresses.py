"""Loopback addresses for Services, pods and nodes, on which processes of this machine can listen."""

import zlib
from collections.abc import Iterable

SERVICES, PODS, NODES = 64, 128, 192
"""The address blocks for Services, pods and nodes. Each number N stands for the block that starts at 127.N.0.0."""
_SIZE = (1 << 22) - 1  # without the last address of 127.0.0.0/8, the broadcast address


def loopback_address(block: int, seed: str, taken: Iterable[str]) -> str:
    """Return an address in `block` that is not in `taken`. The choice is derived from `seed`.

    Several clusters can run on the same machine, and they do not know which addresses the others use. If each cluster
    passes a random seed, such as a UID, two clusters hardly ever choose the same address.
    """
    used, first = set(taken), zlib.crc32(seed.encode())
    numbers = ((first + step) % _SIZE for step in range(_SIZE))
    addresses = (f"127.{block + (number >> 16)}.{number >> 8 & 255}.{number & 255}" for number in numbers)
    return next(address for address in addresses if address not in used)
