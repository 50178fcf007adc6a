"""`HashMap`: a hash map in the kernel that other processes and BPF programs share.

The map exists as long as a file descriptor, a program or a pin refers to it. A pin is a path on a BPF file system,
usually below `/sys/fs/bpf`, which the kernel empties at boot.
"""

from __future__ import annotations

import ctypes
import errno
import os
import re
import threading
from array import array
from collections.abc import Collection, ItemsView, Mapping
from contextlib import suppress
from typing import Any, NamedTuple, Self

from qrm.bpf.syscall import ENOTSUPP, Batch, Command, Element, InfoByFd, MapCreate, MapInfo, Path, bpf
from qrm.errors import BpfError

__all__ = ["FORMATS", "HashMap"]


class _Integer(NamedTuple):
    """A type of keys or values."""

    name: str
    scalar: type[Any]
    """The type in `ctypes`."""
    code: str
    """The type in `array`."""
    lowest: int
    highest: int

    @property
    def size(self) -> int:
        return ctypes.sizeof(self.scalar)

    def one(self, number: int) -> Any:
        """Return a buffer with one number."""
        if self.lowest <= number <= self.highest:
            return self.scalar(number)
        raise OverflowError(f"{number} does not fit {self.name}, which holds {self.lowest} to {self.highest}")

    def many(self, numbers: Collection[int]) -> array[int]:
        """Return a buffer with all numbers."""
        try:
            return array(self.code, numbers)
        except OverflowError:
            for number in numbers:
                self.one(number)
            raise


def _integer(name: str, scalar: type[Any], code: str) -> _Integer:
    bits = 8 * ctypes.sizeof(scalar)
    lowest, highest = (-(1 << bits - 1), (1 << bits - 1) - 1) if name[0] == "s" else (0, (1 << bits) - 1)
    return _Integer(name, scalar, code, lowest, highest)


FORMATS = {
    name: _integer(name, scalar, code)
    for name, scalar, code in (
        ("u8", ctypes.c_uint8, "B"),
        ("s8", ctypes.c_int8, "b"),
        ("u16", ctypes.c_uint16, "H"),
        ("s16", ctypes.c_int16, "h"),
        ("u32", ctypes.c_uint32, "I"),
        ("s32", ctypes.c_int32, "i"),
        ("u64", ctypes.c_uint64, "Q"),
        ("s64", ctypes.c_int64, "q"),
    )
}
"""The types of keys and values by name."""

_HASH = 1
_NO_BATCH = (errno.EINVAL, ENOTSUPP)
_BATCH = 16384
_MOUNT = "mount -t bpf bpf /sys/fs/bpf"
_CREATE = {errno.EPERM: "this needs CAP_BPF; before Linux 5.11 also a higher limit of locked memory, `ulimit -l`"}
_OPEN = {
    errno.ENOENT: f"nothing is pinned there; if the folder is missing, run `{_MOUNT}`",
    errno.EACCES: "this is not a pinned map, or its owner and mode do not let this process write to it",
}
_PIN = {
    errno.EPERM: f"this needs CAP_BPF and a path without dots on a BPF file system; to get one, run `{_MOUNT}`",
    errno.ENOENT: f"the folder does not exist, or is not on a BPF file system; to get one, run `{_MOUNT}`",
    errno.EEXIST: "something is pinned there already",
}
_WRITE = {errno.E2BIG: "the map is full", errno.EPERM: "the map is read-only"}


class HashMap:
    """A BPF hash map from integers to integers. Thread-safe, and a context manager that closes it.

    Every method may raise `BpfError`. Keys and values that do not fit their type raise `OverflowError`.

    :param fd: the file descriptor of a map, which `close` closes
    :param key: the integer type of the keys, such as "u64"
    :param value: the integer type of the values, such as "s64"
    :param what: how error messages refer to the map
    :raises BpfError: the map has another type, or keys or values of another size
    """

    def __init__(self, fd: int, *, key: str = "u64", value: str = "s64", what: str = "the map") -> None:
        """Take over the file descriptor `fd`, also if this raises. See `create` and `open_pinned`."""
        self._fd = fd
        self._lock = threading.Lock()  # a descriptor that is closed during a call may come to mean another file
        self._what = what
        try:
            self._key, self._value = _format(key), _format(value)
            info = MapInfo()
            self._call(Command.OBJ_GET_INFO, InfoByFd(0, ctypes.sizeof(info), ctypes.addressof(info)), "read the type")
            expected = (_HASH, self._key.size, self._value.size)
            found = (info.type, info.key_size, info.value_size)
            if found != expected:
                raise BpfError(errno.EINVAL, f"{what}: expected {_shape(*expected)}, found {_shape(*found)}")
        except BaseException:
            self.close()
            raise
        self.id = int(info.id)
        """The kernel's number for this map, which is never used again."""
        self.max_entries = int(info.max_entries)

    @classmethod
    def create(
        cls, *, name: str, key: str = "u64", value: str = "s64", max_entries: int = 65536, flags: int = 0
    ) -> Self:
        """Create a map. `key` and `value` are among `FORMATS`; `flags` are the kernel's `BPF_F_...`.

        :param name: shown by `bpftool`: 1 to 15 letters, digits, underscores or dots
        :param key: the integer type of the keys, such as "u64"
        :param value: the integer type of the values, such as "s64"
        :param max_entries: the capacity, which cannot be changed later
        :param flags: `map_flags` of bpf(2)
        :raises ValueError: `name` or `max_entries` is invalid
        """
        if not re.fullmatch(r"[A-Za-z0-9_.]{1,15}", name):
            raise ValueError(f"name: expected 1 to 15 letters, digits, '_' or '.', got {name!r}")
        if not 0 < max_entries < 1 << 32:
            raise ValueError(f"max_entries: expected 1 to {(1 << 32) - 1}, got {max_entries}")
        attributes = MapCreate(
            type=_HASH,
            key_size=_format(key).size,
            value_size=_format(value).size,
            max_entries=max_entries,
            flags=flags,
            name=name.encode(),
        )
        fd = bpf(Command.MAP_CREATE, attributes, f"create the map {name!r}", remedies=_CREATE)
        return cls(fd, key=key, value=value, what=f"the map {name!r}")

    @classmethod
    def open_pinned(cls, path: str, *, key: str = "u64", value: str = "s64") -> Self:
        """Open the map that is pinned at `path`. File permissions are enough for this, without any capability.

        :param path: a file in a BPF file system, usually below /sys/fs/bpf
        :param key: the integer type of the keys, such as "u64"
        :param value: the integer type of the values, such as "s64"
        :raises BpfError: `errno` is ENOENT if nothing is pinned there, and EINVAL if it is another type of map
        """
        text = ctypes.create_string_buffer(os.fsencode(path))
        fd = bpf(Command.OBJ_GET, Path(path=ctypes.addressof(text)), f"open the map at {path}", remedies=_OPEN)
        return cls(fd, key=key, value=value, what=f"the map at {path}")

    @classmethod
    def open_or_create(
        cls, path: str, *, name: str, key: str = "u64", value: str = "s64", max_entries: int = 65536
    ) -> Self:
        """Open the map that is pinned at `path`, or create it and its folder. Any number of processes may try at once.

        An existing map keeps its size, and a map of another type is left alone.

        :param path: a file in a BPF file system, usually below /sys/fs/bpf
        :param name: shown by `bpftool`: 1 to 15 letters, digits, underscores or dots
        :param key: the integer type of the keys, such as "u64"
        :param value: the integer type of the values, such as "s64"
        :param max_entries: the capacity, which cannot be changed later
        """
        attempts = 10
        while True:
            try:
                return cls.open_pinned(path, key=key, value=value)
            except BpfError as error:
                if error.errno != errno.ENOENT:
                    raise
            created = cls.create(name=name, key=key, value=value, max_entries=max_entries)
            try:
                with suppress(OSError):  # the error of `pin` says more
                    os.makedirs(os.path.dirname(path), exist_ok=True)
                created.pin(path)
            except BpfError as error:
                created.close()
                attempts -= 1
                if error.errno != errno.EEXIST or not attempts:
                    raise  # otherwise another process was faster: open its map
            else:
                return created

    def pin(self, path: str) -> None:
        """Pin the map at `path`, where other processes can open it. An existing pin is never replaced.

        :param path: a file in a BPF file system, usually below /sys/fs/bpf
        """
        text = ctypes.create_string_buffer(os.fsencode(path))
        self._call(Command.OBJ_PIN, Path(path=ctypes.addressof(text)), f"pin at {path}", _PIN)

    def fileno(self) -> int:
        """Return the file descriptor, which programs that use the map are loaded with."""
        return self._fd

    def lookup(self, key: int) -> int | None:
        """Return the value of `key`, or None if there is no such entry.

        :param key: an integer that fits the map's key type, such as a cgroup ID
        """
        the_key, value = self._key.one(key), self._value.scalar()
        element = Element(key=ctypes.addressof(the_key), value=ctypes.addressof(value))
        return value.value if self._found(Command.MAP_LOOKUP, element, "look up a key") else None

    def update(self, key: int, value: int) -> None:
        """Write one entry.

        :param key: an integer that fits the map's key type, such as a cgroup ID
        :param value: replaces an existing value
        """
        the_key, the_value = self._key.one(key), self._value.one(value)
        element = Element(key=ctypes.addressof(the_key), value=ctypes.addressof(the_value))
        self._call(Command.MAP_UPDATE, element, "write an entry", _WRITE)

    def delete(self, key: int) -> bool:
        """Delete one entry, and return whether it was there.

        :param key: an integer that fits the map's key type, such as a cgroup ID
        """
        the_key = self._key.one(key)
        return self._found(Command.MAP_DELETE, Element(key=ctypes.addressof(the_key)), "delete an entry")

    def update_batch(self, entries: Mapping[int, int]) -> None:
        """Write many entries, in their order, with one call (one by one before Linux 5.6).

        If this raises, the first entries may have been written.

        :param entries: values by key; other entries of the map stay
        """
        if not entries:
            return
        keys, values = self._key.many(entries), self._value.many(entries.values())
        batch = Batch(keys=keys.buffer_info()[0], values=values.buffer_info()[0], count=len(entries))
        try:
            self._call(Command.MAP_UPDATE_BATCH, batch, f"write {len(entries)} entries", _WRITE)
        except BpfError as error:
            if error.errno not in _NO_BATCH:
                raise
            for key, value in entries.items():
                self.update(key, value)

    def items(self) -> ItemsView[int, int]:
        """Return a copy of all entries as pairs. It may lack those that are written or deleted at the same time."""
        try:
            return self._read_batches(min(self.max_entries, _BATCH)).items()
        except BpfError as error:
            if error.errno == errno.ENOSPC:  # more entries share a bucket than a batch has room for
                return self._read_batches(self.max_entries).items()
            if error.errno not in _NO_BATCH:
                raise
            return self._read_one_by_one().items()

    def close(self) -> None:
        """Close the file descriptor. From now on, the other methods raise `BpfError` with EBADF."""
        with self._lock:
            if self._fd >= 0:
                os.close(self._fd)
                self._fd = -1

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _read_batches(self, size: int) -> dict[int, int]:
        keys, values = self._key.many([0]) * size, self._value.many([0]) * size
        position = ctypes.c_uint64()
        batch = Batch(
            out_batch=ctypes.addressof(position), keys=keys.buffer_info()[0], values=values.buffer_info()[0], count=size
        )
        found: dict[int, int] = {}
        more = True
        while more:
            more = self._found(Command.MAP_LOOKUP_BATCH, batch, "read the entries")
            found.update(zip(keys[: batch.count], values[: batch.count], strict=True))
            batch.in_batch, batch.count = ctypes.addressof(position), size
        return found

    def _read_one_by_one(self) -> dict[int, int]:
        """Before Linux 5.6. The walk starts again if the current key is deleted, so the number of steps is limited."""
        found: dict[int, int] = {}
        key, following = self._key.scalar(), self._key.scalar()
        element = Element(value=ctypes.addressof(following))  # without a key: the first one
        for _ in range(2 * self.max_entries):
            if not self._found(Command.MAP_GET_NEXT_KEY, element, "read the keys"):
                break
            key.value = following.value
            element.key = ctypes.addressof(key)
            value = self.lookup(key.value)
            if value is not None:
                found[key.value] = value
        return found

    def _found(self, command: Command, attributes: Element | Batch, what: str) -> bool:
        try:
            self._call(command, attributes, what)
        except BpfError as error:
            if error.errno == errno.ENOENT:
                return False
            raise
        return True

    def _call(
        self,
        command: Command,
        attributes: Element | Batch | Path | InfoByFd,
        what: str,
        remedies: dict[int, str] | None = None,
    ) -> None:
        with self._lock:
            if self._fd < 0:
                raise BpfError(errno.EBADF, f"{self._what}: {what}: the map is closed")
            attributes.fd = self._fd
            bpf(command, attributes, self._what, what, remedies=remedies)


def _format(name: str) -> _Integer:
    try:
        return FORMATS[name]
    except KeyError:
        raise ValueError(f"expected one of {', '.join(FORMATS)} as the type of keys and values, got {name!r}") from None


def _shape(kind: int, key: int, value: int) -> str:
    return (
        f"{'a hash map' if kind == _HASH else f'a map of type {kind}'} with keys of {key} and values of {value} bytes"
    )
