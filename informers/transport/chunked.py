"""`Dechunker`: decodes the chunked transfer coding of HTTP/1.1 (RFC 9112, section 7.1).

An API server sends one chunk per event, and often one per list item; calling http.client for each of them would take
longer than decoding the JSON. No I/O: received bytes go in, the payload comes out.
"""

from __future__ import annotations

from typing import Any


class Dechunker:
    """Decodes one body. `feed` returns the payload; raises ValueError for invalid data.

    With `views` it returns memoryviews, which avoid a copy but keep the received data alive; otherwise bytes.
    """

    def __init__(self, *, views: bool = False) -> None:
        self._views = views
        self._left = 0  # bytes missing of the current chunk, including its line end
        self._head = b""
        self.finished = False
        self.rest = b""
        """The data after the last chunk: the start of the trailers and of the empty line that ends them."""

    def feed(self, data: bytes) -> list[Any]:
        """Add received bytes and return the payload in them, mostly as whole chunks."""
        found: list[Any] = []
        payload: Any = memoryview(data) if self._views else data
        at, size = 0, len(data)
        while at < size and not self.finished:
            if self._left:
                end = min(at + self._left, size)
                self._left -= end - at
                # the last two bytes are the line end, part of which may have arrived
                last = end - 2 if not self._left else max(at, end - max(0, 2 - self._left))
                if last > at:
                    found.append(payload[at:last])
                at = end
                continue
            end = data.find(b"\n", at)
            if end < 0:
                self._head += data[at:]
                break
            head = data[at:end]
            if self._head:
                head, self._head = self._head + head, b""
            try:
                length = int(head, 16)
            except ValueError:
                length = int(head.partition(b";")[0], 16)  # extensions follow the size
            at = end + 1
            if 0 < length <= size - at - 2:  # the whole chunk has arrived, which is the usual case
                found.append(payload[at : at + length])
                at += length + 2
            else:
                self._start_chunk(length)
        if self.finished:
            self.rest = data[at:]
        if len(self._head) > 1024:
            raise ValueError("the chunk size is missing")
        return found

    def _start_chunk(self, size: int) -> None:
        if size < 0:
            raise ValueError("the chunk size is negative")
        if size:
            self._left = size + 2
        else:
            self.finished = True
