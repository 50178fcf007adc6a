"""Chooses loopback ports that are likely to stay free while a server restarts.

When a socket binds to port 0, the kernel chooses an ephemeral port. While the server is down, any outgoing connection
could be given that same port. This module therefore chooses ports below the ephemeral range. Another process can take
such a port only by asking for that exact number.
"""

import random
import socket
from collections.abc import Sequence

_FIRST, _LAST = 15_000, 29_999  # below the kernel's range of 32768..60999 and below Kubernetes' node ports
_TRIES = 200


def free_ports(count: int) -> Sequence[int]:
    """Choose different free TCP ports on 127.0.0.1. Raises OSError if there are not enough."""
    chosen: list[int] = []
    # Do not use the global generator of `random`. If the tests have seeded it, all test processes get the same ports.
    generator = random.SystemRandom()
    for _ in range(_TRIES):
        port = generator.randint(_FIRST, _LAST)
        if port not in chosen and _is_free(port):
            chosen.append(port)
            if len(chosen) == count:
                return chosen
    raise OSError(f"found fewer than {count} free ports between {_FIRST} and {_LAST}")


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        # Count a port as free if it only has closed connections in the TIME_WAIT state. The servers can bind to such a
        # port, because they set SO_REUSEADDR too.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
