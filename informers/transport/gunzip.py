"""Decompresses responses with bounded memory. No I/O.

An API server compresses responses of more than 128 KiB. Since Kubernetes 1.37, it also compresses watches that begin by
sending the existing objects. Such a watch consists of several complete gzip streams, one after the other. RFC 1952
(section 2.2) calls these streams "members".
"""

from collections import deque
from collections.abc import Iterable, Iterator

from zlib_ng import zlib_ng as zlib

_GZIP_FORMAT = 16 + zlib.MAX_WBITS
_PIECE = 64 << 10  # input bytes per zlib call; kept small, because zlib copies all input that it has not consumed
# To stop decompression bombs, a body is rejected if its size and its compression ratio both exceed the limits below.
# Lists of pods have a ratio of about 20, while gzip can reach 1,000.
_MAX_BYTES = 256 << 20
_MAX_RATIO = 100


def is_gzip(content_encoding: str) -> bool:
    """Return whether a response with this Content-Encoding is compressed with gzip."""
    return content_encoding.lower() == "gzip"


class Gunzip:
    """Decompresses a gzip stream on demand, producing only as many bytes as `read` asks for."""

    def __init__(self) -> None:
        self._input: deque[bytes | memoryview] = deque()
        self._member = zlib.decompressobj(_GZIP_FORMAT)
        self.incomplete = False
        """Whether a gzip stream has begun, but its end has not been decompressed yet."""

    def feed(self, *pieces: bytes) -> None:
        """Add compressed bytes."""
        for piece in pieces:
            data = memoryview(piece)
            self._input.extend(data[start : start + _PIECE] for start in range(0, len(data), _PIECE))

    def read(self, size: int) -> bytes:
        """Return up to `size` bytes, or b"" if more input is needed. Raises ValueError for invalid data."""
        output: list[bytes] = []
        while size and (self._input or self.incomplete):
            try:
                output.append(self._member.decompress(self._input.popleft() if self._input else b"", size))
            except zlib.error as error:  # type: ignore[misc]  # the stubs of zlib-ng declare an instance
                raise ValueError(f"the gzip data is corrupt ({error})") from None
            size -= len(output[-1])
            self.incomplete = not self._member.eof
            if self.incomplete:
                rest = self._member.unconsumed_tail
            else:
                rest, self._member = self._member.unused_data, zlib.decompressobj(_GZIP_FORMAT)
            if rest:
                self._input.appendleft(rest)
            if not self._input:
                break
        return b"".join(output)


def gunzip(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Yield a decompressed body, piece by piece. Raises ValueError if it is invalid, truncated, or expands too much."""
    stream, received, size = Gunzip(), 0, 0
    for piece in pieces:
        stream.feed(piece)
        received += len(piece)
        while output := stream.read(_PIECE):
            if (size := size + len(output)) > (limit := max(_MAX_BYTES, _MAX_RATIO * received)):
                raise ValueError(
                    f"{received} bytes of gzip data expand to more than {limit}; "
                    "request smaller pages, or set disable-compression in the kubeconfig"
                )
            yield output
    if stream.incomplete:
        raise ValueError("the gzip data is truncated")
