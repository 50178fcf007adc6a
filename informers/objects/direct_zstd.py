"""`DirectZstd`: calls the zstd library without releasing the GIL.

Python's zstd module releases the GIL in every call. If another thread has work to do, getting it back takes 5 ms, a
thousand times as long as compressing a pod. `ctypes.PyDLL` calls the same library and keeps the GIL. Only functions of
zstd's stable API are used.
"""

from __future__ import annotations

import ctypes
import sys
import sysconfig
import weakref
from collections.abc import Callable, Sequence
from ctypes import c_char_p, c_int, c_size_t, c_void_p
from typing import Any

_LARGEST = 64 << 10  # bytes; larger objects take long enough to let other threads run
_CAPACITY = c_size_t(_LARGEST)


class DirectZstd:
    """Compresses and decompresses small data with a dictionary.

    Thread-safe: a context is used within one call, and the GIL lets only one call run at a time.
    """

    def __init__(self, library: ctypes.PyDLL, dictionary: bytes, level: int) -> None:
        self._library = library
        self._buffers: list[Any] = []  # those that no thread is using
        content = (c_char_p(dictionary), c_size_t(len(dictionary)))
        self._compress = self._function("compress_usingCDict")
        self._decompress = self._function("decompress_usingDDict")
        self._cctx, self._cdict = self._create("CCtx"), self._create("CDict", *content, c_int(level))
        self._dctx, self._ddict = self._create("DCtx"), self._create("DDict", *content)

    @classmethod
    def create(cls, dictionary: bytes, level: int) -> DirectZstd | None:
        """Use the library that the zstd module has loaded. Return None if that hides it, or if there is no GIL."""
        if sysconfig.get_config_var("Py_GIL_DISABLED"):
            return None
        extension = sys.modules.get("_zstd") or sys.modules.get("backports.zstd._zstd")
        try:
            return cls(ctypes.PyDLL(getattr(extension, "__file__", None)), dictionary, level)
        except (OSError, AttributeError):
            return None

    def compress(self, contents: Sequence[bytes]) -> list[bytes | None]:
        """Return a zstd frame for each input, or None for one that is too large."""
        return self._call(self._compress, self._cctx, self._cdict, contents)

    def decompress(self, frame: bytes) -> bytes | None:
        """Return the content of a zstd frame, or None if it is too large or invalid."""
        return self._call(self._decompress, self._dctx, self._ddict, (frame,))[0]

    def _call(
        self, function: Callable[..., int], context: c_void_p, dictionary: c_void_p, inputs: Sequence[bytes]
    ) -> list[bytes | None]:
        try:
            buffer = self._buffers.pop()
        except IndexError:
            buffer = ctypes.create_string_buffer(_LARGEST)
        results: list[bytes | None] = []
        length = c_size_t()
        for data in inputs:
            size = length.value = len(data)
            if size <= _LARGEST:
                size = function(context, buffer, _CAPACITY, data, length, dictionary)
            results.append(buffer[:size] if size <= _LARGEST else None)  # error codes are huge numbers
        self._buffers.append(buffer)
        return results

    def _function(self, name: str, returns: Any = c_size_t) -> Any:
        function = self._library[f"ZSTD_{name}"]
        function.restype = returns  # `argtypes` would make each call slower, so callers pass C types
        return function

    def _create(self, name: str, *arguments: object) -> c_void_p:
        free = self._function(f"free{name}")
        pointer = c_void_p(self._function(f"create{name}", c_void_p)(*arguments))
        if not pointer:
            raise MemoryError(f"zstd could not create a {name}")
        weakref.finalize(self, free, pointer).atexit = False  # daemon threads may still use it then
        return pointer
