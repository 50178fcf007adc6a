"""`Shares`: divides the space in one node's ledger among namespaces. Pure.

A namespace may use a quarter of what the others leave. So the ledger never overflows, and there is room for another
namespace even after twenty have taken all that they can. Objects that do not fit wait in the order of their arrival.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from pysedna.sedna.edge.objects import Key

CAPACITY = 1_000_000  # bytes; a ConfigMap holds 1 MiB
_PARTS = 4


def entry_size(key: Key) -> int:
    """Return the bytes that an object takes in the ledger: its key, its identity and the punctuation of JSON."""
    return len(str(key)) + 24


class Shares:
    """The objects that have a place in a ledger, and those that wait for one. `recorded` have one in any case."""

    def __init__(self, recorded: Iterable[Key] = ()) -> None:
        self._placed: set[Key] = set()
        self._used: Counter[str] = Counter()
        self._waiting: dict[str, dict[Key, None]] = {}
        for key in recorded:
            self._place(key)

    def request(self, key: Key) -> None:
        """Give an object a place, or let it wait for one."""
        if key not in self._placed:
            self._waiting.setdefault(key.namespace, {})[key] = None
            self._admit(key.namespace)

    def release(self, key: Key) -> list[Key]:
        """Forget an object, and return those that get a place instead."""
        self._waiting.get(key.namespace, {}).pop(key, None)
        if key in self._placed:
            self._placed.remove(key)
            self._used -= {key.namespace: entry_size(key)}
        return [admitted for namespace in list(self._waiting) for admitted in self._admit(namespace)]

    def is_waiting(self, key: Key) -> bool:
        """Return whether an object waits for a place."""
        return key in self._waiting.get(key.namespace, ())

    @property
    def waiting(self) -> int:
        """The number of objects that wait for a place."""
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
