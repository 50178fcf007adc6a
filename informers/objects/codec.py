"""`Codec`: compresses the JSON of objects that resemble each other, such as the pods of a cluster.

Each object is compressed separately, so that it can be read without decompressing other objects. The text that the
objects have in common is stored once, in a zstd dictionary that is built from a few sample objects. With this
dictionary, a pod of 4 KB shrinks to between 0.1 and 0.6 KB. zstd is part of Python 3.14. Older versions need the
package `backports.zstd`.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import Any

from workqueue.fork import after_fork

zstd: Any = None
try:
    if sys.version_info >= (3, 14):
        from compression import zstd
    else:
        from backports import zstd
except ImportError:  # without zstd, objects stay uncompressed
    pass

_MOST_BYTES = 32 << 10  # limit for the sample JSON in the dictionary; a larger dictionary hardly saves more memory
_BRACE = ord("{")
_LEVEL = 1  # higher compression levels take longer and do not make the objects smaller


class Codec:
    """Compresses JSON objects with a zstd dictionary. Thread-safe."""

    __slots__ = ("__weakref__", "_compress", "_dictionary")

    def __init__(self, dictionary: Any) -> None:
        compressor = zstd.ZstdCompressor(_LEVEL, zstd_dict=dictionary)
        self._compress = compressor.compress
        self._dictionary = dictionary
        after_fork(self, Codec._after_fork)

    def _after_fork(self) -> None:
        # Create a new compressor in the child process. The inherited compressor has an internal lock. If another thread
        # was holding that lock during the fork, the lock would never be released in the child.
        self._compress = zstd.ZstdCompressor(_LEVEL, zstd_dict=self._dictionary).compress

    @classmethod
    def create(cls, examples: Sequence[bytes]) -> Codec | None:
        """Create a codec for objects that resemble `examples`. Sixteen examples are enough.

        Return None if zstd is not available, or if the examples are too few or too small to build a dictionary.
        """
        if zstd is None:
            return None
        # The zstd dictionary contains the JSON of sample objects (`examples`), cut off after `_MOST_BYTES` bytes. Put
        # the smallest objects first, so that one large object cannot fill the whole dictionary.
        examples = sorted(examples, key=len)
        content = b"".join(examples[::2])[:_MOST_BYTES]
        # `content` uses every second sample object. The other sample objects are used to train zstd's entropy tables,
        # with which zstd encodes the parts of an object that it does not find in the dictionary.
        try:
            return cls(zstd.finalize_dict(zstd.ZstdDict(content, is_raw=True), examples[1::2], 2 * _MOST_BYTES, _LEVEL))
        except (zstd.ZstdError, ValueError):
            return None

    def compress(self, documents: Sequence[bytes]) -> list[bytes]:
        """Compress each JSON object. Return a document unchanged if it would not shrink or is already compressed."""
        results = []
        for json in documents:
            compressed = self._compress(json, zstd.ZstdCompressor.FLUSH_FRAME)
            results.append(compressed if len(compressed) < len(json) and is_json(json) else json)
        return results

    def json(self, data: bytes) -> bytes:
        """Return the original JSON of `data`, which is one of the items that `compress` returned."""
        return data if is_json(data) else bytes(zstd.ZstdDecompressor(self._dictionary).decompress(data))


def is_json(data: bytes) -> bool:
    """Return whether `data` is an uncompressed JSON object. Data that zstd has compressed never begins with "{"."""
    return data[0] == _BRACE
