"""`Compression`: decides when the objects that the informers of one client receive are compressed.

New objects are likely to be read, by index functions, handlers and reconciles, so the newest megabyte stays as it
is. The thread that adds more compresses the oldest ones first. That limits the uncompressed objects however many
informers there are, and however far they are behind.

Objects must never refer to a `Compression`: the garbage collector does not track them and could not free the cycle.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Hashable, Sequence
from functools import partial
from weakref import WeakValueDictionary

from informers.objects.codec import Codec
from informers.objects.object import Object, compress, memory_size
from workqueue.fork import after_fork

Compress = Callable[[Sequence[Object]], None]

_NEWEST = 1 << 20  # bytes that stay uncompressed; older ones have left the CPU caches and take longer to compress
_ENOUGH = 1 << 19  # bytes of one kind; less is not worth the memory for a dictionary
_EXAMPLES = 16


class Compression:
    """The newest objects of all informers of a client. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._kinds: WeakValueDictionary[Hashable, _Kind] = WeakValueDictionary()
        self._newest: deque[tuple[_Kind, Sequence[Object], int]] = deque()
        self._bytes = 0
        after_fork(self, Compression._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()
        self._bytes = sum(size for _, _, size in self._newest)

    def for_kind(self, name: Hashable) -> Compress:
        """Return the function to call with new objects. Those of the same `name` share a dictionary."""
        with self._lock:
            return partial(self._add, self._kinds.setdefault(name, _Kind()))

    def _add(self, kind: _Kind, objects: Sequence[Object]) -> None:
        if not objects:
            return
        size, due = memory_size(objects), []
        with self._lock:
            self._newest.append((kind, objects, size))
            self._bytes += size
            while self._bytes > _NEWEST:
                due.append(self._newest.popleft())
                self._bytes -= due[-1][2]
        for old_kind, old, old_size in due:
            old_kind.compress(old, old_size)


class _Kind:
    """Compresses objects that resemble each other. The first ones wait until there are enough for a dictionary."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._codec: Codec | None = None
        self._waiting: list[Object] = []
        self._bytes = 0
        after_fork(self, _Kind._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()

    def compress(self, objects: Sequence[Object], size: int) -> None:
        with self._lock:
            if self._codec is None:
                self._waiting += objects
                self._bytes += size
                if self._bytes < _ENOUGH or len(self._waiting) < _EXAMPLES:
                    return
                objects, self._waiting, self._bytes = self._waiting, [], 0
                self._codec = Codec.create([obj.raw for obj in objects[:: len(objects) // _EXAMPLES]])
            if self._codec is not None:
                compress(objects, self._codec)
