"""Sends HTTP requests, each with one deadline.

`transport` is the entrance. It gets the server and the credentials from the folder `config`. The other modules are the
connections below both: `pool` keeps them, `dialer` opens them, and `http11` and `http2` speak the protocols.

The other packages of this project may import the names below. Users of the library import from `informers` instead.
"""

from informers.transport.exchange import Cancellation
from informers.transport.oversight import Oversight, overseen
from informers.transport.urgency import urgent

__all__ = ["Cancellation", "Oversight", "overseen", "urgent"]
