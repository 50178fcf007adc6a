"""`Shares`: divides the space in one node's ledger among namespaces. Does no I/O.

The ledger is a ConfigMap that records which objects may exist on the node. Each namespace can use at most a quarter of
the space that the other namespaces leave free. For example, the first namespace can use 25% of the ledger, and the
second can use a quarter of the remaining 75%. So the ledger never overflows, and there is room for a new namespace even
after twenty namespaces have used all that they can. Objects that do not fit wait for space in first-in, first-out
order.
"""

from collections import Counter
from collections.abc import Iterable

from pysedna.sedna.edge.objects import Key

CAPACITY = 1_000_000  # bytes; a ConfigMap holds 1 MiB
_PARTS = 4


def entry_size(key: Key) -> int:
    """Return the bytes that an object takes in the ledger: its key, its `EdgeObject.identity` and JSON punctuation."""
    return len(str(key)) + 24


class Shares:
    """Tracks which objects have space in a node's ledger ConfigMap, and which objects are waiting for space.

    The argument `recorded` lists the objects that are already in the ledger. These objects get space even if their
    namespace then uses more of the ledger than it is normally allowed to.
    """

    def __init__(self, recorded: Iterable[Key] = ()) -> None:
        self._placed: set[Key] = set()
        self._used: Counter[str] = Counter()
        self._waiting: dict[str, dict[Key, None]] = {}
        for key in recorded:
            self._place(key)

    def request(self, key: Key) -> None:
        """Reserve ledger space for an object, or queue the object if its namespace has no room."""
        if key not in self._placed:
            self._waiting.setdefault(key.namespace, {})[key] = None
            self._admit(key.namespace)

    def release(self, key: Key) -> list[Key]:
        """Free the ledger space of an object, and return the waiting objects that get space as a result."""
        self._waiting.get(key.namespace, {}).pop(key, None)
        if key in self._placed:
            self._placed.remove(key)
            self._used -= {key.namespace: entry_size(key)}
        return [admitted for namespace in list(self._waiting) for admitted in self._admit(namespace)]

    def is_waiting(self, key: Key) -> bool:
        """Return whether an object is waiting for ledger space."""
        return key in self._waiting.get(key.namespace, ())

    @property
    def waiting(self) -> int:
        """The number of objects that are waiting for ledger space."""
        return sum(map(len, self._waiting.values()))

    def _admit(self, namespace: str) -> list[Key]:
        waiting, admitted = self._waiting[namespace], []
        share = (CAPACITY - self._used.total() + self._used[namespace]) // _PARTS
        for key in waiting:
            if self._used[namespace] + entry_size(key) > share:
                break
            self._place(key)
            admitted.append(key)
        for key in admitted:
            del waiting[key]
        if not waiting:
            del self._waiting[namespace]
        return admitted

    def _place(self, key: Key) -> None:
        self._placed.add(key)
        self._used[key.namespace] += entry_size(key)
