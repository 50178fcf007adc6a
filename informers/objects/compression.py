"""`Compression`: decides when to compress the objects in the informers of one client.

Index functions, handlers and reconciles are likely to read a new object soon. So the most recently added objects stay
uncompressed, up to a total of one megabyte. A thread that adds objects beyond that limit also compresses the oldest
uncompressed objects. As a result, uncompressed objects take a bounded amount of memory, no matter how many informers
there are or how far they lag behind.

An `Object` must never refer to a `Compression`, because that would create a reference cycle. The garbage collector
does not track `Object` instances, so it could not free the cycle.
"""

import threading
from collections import deque
from collections.abc import Callable, Hashable, Sequence
from functools import partial
from weakref import WeakValueDictionary

from informers.objects.codec import Codec
from informers.objects.object import Object, compress, memory_size
from workqueue.fork import after_fork

type Compress = Callable[[Sequence[Object]], None]

# The most recently received objects stay uncompressed, up to this many bytes in total. The limit is low so that an
# object is compressed soon, while its JSON is in the CPU's caches. Compressing the object later would be slower.
_NEWEST = 1 << 20
# The objects of a kind are compressed only after they add up to this many bytes. With less data, the memory savings
# would be too small to justify the memory that a zstd dictionary takes.
_ENOUGH = 1 << 19
_EXAMPLES = 16


class Compression:
    """Tracks the newest objects of all informers of a client, and compresses them as they get older. Thread-safe."""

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
        """Return a function that registers an informer's new objects for later compression.

        Objects that are added under the same `name` share a zstd dictionary.
        """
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
    """Compresses the objects of one kind.

    The first objects stay uncompressed until there are enough of them to build a zstd dictionary.
    """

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
            compress(objects, self._codec)
