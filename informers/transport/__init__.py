"""HTTP connections: deadlines, TLS, kubeconfig files and credentials.

The other packages of this project may import the names below. Users of the library import from `informers` instead.
"""

from informers.transport.exchange import Cancellation
from informers.transport.oversight import Oversight, overseen
from informers.transport.urgency import urgent

__all__ = ["Cancellation", "Oversight", "overseen", "urgent"]
