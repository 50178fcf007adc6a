"""`ObjectSource`: what the objects of one resource share, and `FieldCache`, which keeps their decoded fields."""

from __future__ import annotations

import threading
from collections import OrderedDict
from typing import Any

import msgspec

from informers.objects.codec import Codec
from workqueue.fork import after_fork

decode_fields = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode

_MAX_OBJECTS = 256  # the decoded metadata of a small object takes several times as much memory as its JSON


class FieldCache:
    """Decoded fields of the latest objects, limited by their number and the size of their JSON. Thread-safe.

    Entries are found by the identity of an object's data, JSON or compressed, and keep it alive, so that an identity
    cannot be reused while its entry exists. Objects larger than the limit are not cached. The oldest entry is dropped
    first, not the least recently used one, so a read changes nothing and needs no lock.
    """

    __slots__ = ("__weakref__", "_bytes", "_entries", "_lock", "_max_bytes")

    def __init__(self, max_bytes: int = 4 << 20) -> None:
        self._max_bytes = max_bytes
        self._reset()
        after_fork(self, FieldCache._reset)

    def _reset(self) -> None:
        self._entries: OrderedDict[int, tuple[dict[str, Any], bytes, int]] = OrderedDict()
        self._bytes = 0
        self._lock = threading.Lock()

    def fields(self, data: bytes, codec: Codec | None = None) -> dict[str, Any]:
        """Return the fields of an object: decoded values, or `msgspec.Raw` for those not accessed yet.

        `data` is its JSON, or what `codec` compressed it to. The dict is shared: the only change allowed is to replace
        a Raw with its decoded value.
        """
        try:
            return self._entries[id(data)][0]
        except KeyError:
            pass
        json = data if codec is None else codec.json(data)
        found: dict[str, Any] = decode_fields(json)
        with self._lock:
            if len(json) <= self._max_bytes and id(data) not in self._entries:
                self._entries[id(data)] = (found, data, len(json))
                self._bytes += len(json)
                while self._bytes > self._max_bytes or len(self._entries) > _MAX_OBJECTS:
                    _, (_, _, size) = self._entries.popitem(last=False)
                    self._bytes -= size
        return found

    def __len__(self) -> int:
        return len(self._entries)


class ObjectSource:
    """Data shared by all objects of one resource.

    `api_version` and `kind` are those of objects whose JSON has none. `codec` decompresses the objects that are
    compressed. It is None until it is needed, and never changes afterwards, because existing objects depend on it.
    """

    __slots__ = ("__weakref__", "_lock", "api_version", "cache", "codec", "kind")

    def __init__(self, api_version: str = "", kind: str = "", cache: FieldCache | None = None) -> None:
        self.api_version = api_version
        self.kind = kind
        self.cache = FieldCache() if cache is None else cache
        self.codec: Codec | None = None
        self._lock = threading.Lock()
        after_fork(self, ObjectSource._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()

    def defaults(self) -> dict[str, str]:
        """Return the fields that are added to JSON without them."""
        return {"apiVersion": self.api_version, "kind": self.kind} if self.kind else {}

    def adopt(self, codec: Codec) -> Codec:
        """Set the codec, unless there is one. Return the one that is set."""
        with self._lock:
            if self.codec is None:
                self.codec = codec
            return self.codec
