"""`Codec`: compresses the JSON of objects that resemble each other, such as the pods of a cluster.

Each object is compressed separately, so that reading one does not need the others. What they have in common is in a
dictionary, which consists of a few of them: a pod of 4 KB becomes 0.1 to 0.6 KB. zstd is part of Python 3.14; older
versions need the package `backports.zstd`.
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
except ImportError:  # nothing is compressed then
    pass

_MOST_BYTES = 32 << 10  # of examples in the dictionary; more hardly save anything
_BRACE = ord("{")
_LEVEL = 1  # higher levels take longer and save nothing


class Codec:
    """Compresses JSON objects with a dictionary. Thread-safe."""

    __slots__ = ("__weakref__", "_compress", "_dictionary")

    def __init__(self, dictionary: Any) -> None:
        compressor = zstd.ZstdCompressor(_LEVEL, zstd_dict=dictionary)
        self._compress = compressor.compress
        self._dictionary = dictionary
        after_fork(self, Codec._after_fork)

    def _after_fork(self) -> None:
        self._compress = zstd.ZstdCompressor(_LEVEL, zstd_dict=self._dictionary).compress  # it has a lock

    @classmethod
    def create(cls, examples: Sequence[bytes]) -> Codec | None:
        """Create a codec for objects like these; sixteen are enough. Return None without zstd, or if they are too few
        or too small for a dictionary.
        """
        if zstd is None:
            return None
        examples = sorted(examples, key=len)  # so that a large one cannot crowd out the others
        content = b"".join(examples[::2])[:_MOST_BYTES]
        # The other half shows how often what is not in the dictionary occurs.
        try:
            return cls(zstd.finalize_dict(zstd.ZstdDict(content, is_raw=True), examples[1::2], 2 * _MOST_BYTES, _LEVEL))
        except (zstd.ZstdError, ValueError):
            return None

    def compress(self, documents: Sequence[bytes]) -> list[bytes]:
        """Return each JSON object compressed, or unchanged if it would not shrink or is compressed already."""
        results = []
        for json in documents:
            compressed = self._compress(json, zstd.ZstdCompressor.FLUSH_FRAME)
            results.append(compressed if len(compressed) < len(json) and is_json(json) else json)
        return results

    def json(self, data: bytes) -> bytes:
        """Return the JSON for which `compress` returned `data`."""
        return data if is_json(data) else bytes(zstd.ZstdDecompressor(self._dictionary).decompress(data))


def is_json(data: bytes) -> bool:
    """Whether `data` is a JSON object and not compressed: a zstd frame does not begin with a brace."""
    return data[0] == _BRACE
