"""What an informer does with new objects before they are queued, on the thread of their reflector."""

from __future__ import annotations

from collections.abc import Sequence

from informers.cache.delta_fifo import Transform
from informers.cache.indexer import Indexer
from informers.objects.compression import Compress, Compression
from informers.objects.object import Object

__all__ = ["arrived", "compressing"]


def arrived(indexer: Indexer, compress: Compress | None, objects: Sequence[Object]) -> None:
    """Pass objects on to be compressed, and let the following ones remember the field of the first field index."""
    if objects and objects[0].source.field is None and (paths := indexer.field_paths()):
        objects[0].source.remember(paths[0])
    if compress is not None:
        compress(objects)


def compressing(transform: Transform) -> Transform:
    """Return a transform whose results are compressed.

    They get a separate dictionary: they may not resemble the originals, and it must not keep what the transform
    removes, such as the data of Secrets.
    """
    compress = Compression().for_kind("transformed")

    def transformed(obj: Object) -> Object:
        result = transform(obj)
        if isinstance(result, Object):  # the queue reports anything else
            compress((result,))
        return result

    return transformed
