"""`HashMap`: a hash map in the kernel, which this process shares with other processes and with BPF programs.

The map exists as long as a file descriptor, a program or a pin refers to it. A pin is a path on a BPF file system,
usually below `/sys/fs/bpf`. Pins do not survive a reboot.
"""

import ctypes
import errno
import os
import re
import threading
from array import array
from collections.abc import Collection, ItemsView, Mapping
from contextlib import suppress
from ctypes import byref
from typing import Any, NamedTuple, Self

from qrm.bpf.libbpf import ENOTSUPP, call, read_info
from qrm.errors import BpfError


class _Integer(NamedTuple):
    """The integer type of a map's keys or values."""

    name: str
    scalar: type[Any]
    """The type in `ctypes`."""
    code: str
    """The type code for the `array` module."""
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


_KEY = _Integer("u64", ctypes.c_uint64, "Q", 0, (1 << 64) - 1)
_VALUE = _Integer("s64", ctypes.c_int64, "q", -(1 << 63), (1 << 63) - 1)
_HASH = 1
_CREATE_OR_REPLACE = 0  # BPF_ANY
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
    errno.EACCES: "the mode of the folder, AppArmor or SELinux does not let this process write there",
    errno.EEXIST: "something is pinned there already",
}
_WRITE = {errno.E2BIG: "the map is full", errno.EPERM: "the map is read-only"}


class _MapInfo(ctypes.Structure):
    """The first fields of the kernel's `struct bpf_map_info`."""

    _fields_ = tuple((name, ctypes.c_uint32) for name in ("type", "id", "key_size", "value_size", "max_entries"))


class HashMap:
    """A BPF hash map with `u64` keys and `s64` values. Thread-safe. As a context manager, it closes the map on exit.

    Every method may raise `BpfError`. Keys and values that do not fit their type raise `OverflowError`.

    :param fd: the file descriptor of a map. The method `close` closes this descriptor.
    :param what: how error messages refer to the map
    :raises BpfError: the map has another type, or keys or values of another size
    """

    def __init__(self, fd: int, *, what: str = "the map") -> None:
        """Take ownership of `fd`. If this constructor raises, it closes `fd`. See also `create` and `open_pinned`."""
        self._fd = fd
        # The lock keeps `close` from running during a libbpf call. Without it, `close` could free the descriptor's
        # number, another thread could open a file under that number, and libbpf would act on that unrelated file.
        self._lock = threading.Lock()
        self._what = what
        try:
            info = _MapInfo()
            read_info(fd, info, attempt=f"{what}: read the type")
            expected = (_HASH, _KEY.size, _VALUE.size)
            found = (info.type, info.key_size, info.value_size)
            if found != expected:
                raise BpfError(errno.EINVAL, f"{what}: expected {_shape(*expected)}, found {_shape(*found)}")
        except BaseException:
            self.close()
            raise
        self.id = int(info.id)
        """The kernel's ID of this map. The kernel does not reuse it for another map."""
        self.max_entries = int(info.max_entries)
        self.key_size, self.value_size = _KEY.size, _VALUE.size

    @classmethod
    def create(cls, *, name: str, max_entries: int = 65536) -> Self:
        """Create a map.

        :param name: shown by `bpftool`: 1 to 15 letters, digits, underscores or dots
        :param max_entries: the capacity, which cannot be changed later
        :raises ValueError: `name` or `max_entries` is invalid
        """
        if not re.fullmatch(r"[A-Za-z0-9_.]{1,15}", name):
            raise ValueError(f"name: expected 1 to 15 letters, digits, '_' or '.', got {name!r}")
        if not 0 < max_entries < 1 << 32:
            raise ValueError(f"max_entries: expected 1 to {(1 << 32) - 1}, got {max_entries}")
        shape = (_KEY.size, _VALUE.size, max_entries)
        fd = call(
            "bpf_map_create", _HASH, name.encode(), *shape, None, attempt=f"create the map {name!r}", remedies=_CREATE
        )
        return cls(fd, what=f"the map {name!r}")

    @classmethod
    def open_pinned(cls, path: str) -> Self:
        """Open the map that is pinned at `path`. This needs only file permissions, not any capability.

        :param path: a file in a BPF file system, usually below /sys/fs/bpf
        :raises BpfError: `errno` is ENOENT if nothing is pinned at `path`, and EINVAL if the map has another type
        """
        fd = call("bpf_obj_get", os.fsencode(path), attempt=f"open the map at {path}", remedies=_OPEN)
        return cls(fd, what=f"the map at {path}")

    @classmethod
    def open_or_create(cls, path: str, *, name: str, max_entries: int = 65536) -> Self:
        """Open the map that is pinned at `path`, or create a map and pin it there, creating missing folders.

        Any number of processes may call this method concurrently. An existing map keeps its size. If the existing map
        has another type, it is left unchanged and `BpfError` is raised.

        :param path: a file in a BPF file system, usually below /sys/fs/bpf
        :param name: shown by `bpftool`: 1 to 15 letters, digits, underscores or dots
        :param max_entries: the capacity, which cannot be changed later
        """
        attempts = 10
        while True:
            try:
                return cls.open_pinned(path)
            except BpfError as error:
                if error.errno != errno.ENOENT:
                    raise
            created = cls.create(name=name, max_entries=max_entries)
            try:
                with suppress(OSError):  # if this fails, `pin` fails too, with a more helpful error
                    os.makedirs(os.path.dirname(path), exist_ok=True)
                created.pin(path)
            except BpfError as error:
                created.close()
                attempts -= 1
                if error.errno != errno.EEXIST or not attempts:
                    raise
                # Another process has pinned its map first. The next iteration opens that map.
            else:
                return created

    def pin(self, path: str) -> None:
        """Pin the map at `path`, where other processes can open it. An existing pin is never replaced.

        :param path: a file in a BPF file system, usually below /sys/fs/bpf
        """
        self._call("bpf_obj_pin", os.fsencode(path), attempt=f"pin at {path}", remedies=_PIN)

    def fileno(self) -> int:
        """Return the map's file descriptor, which is needed to load programs that use the map."""
        return self._fd

    def lookup(self, key: int) -> int | None:
        """Return the value of `key`, or None if there is no such entry.

        :param key: an integer that fits `u64`, such as a cgroup ID
        """
        value = _VALUE.scalar()
        found = self._found("bpf_map_lookup_elem", byref(_KEY.one(key)), byref(value), attempt="look up a key")
        return value.value if found else None

    def update(self, key: int, value: int) -> None:
        """Write one entry.

        :param key: an integer that fits `u64`, such as a cgroup ID
        :param value: the new value, which replaces any existing value
        """
        entry = (byref(_KEY.one(key)), byref(_VALUE.one(value)))
        self._call("bpf_map_update_elem", *entry, _CREATE_OR_REPLACE, attempt="write an entry", remedies=_WRITE)

    def delete(self, key: int) -> bool:
        """Delete one entry, and return whether it was there.

        :param key: an integer that fits `u64`, such as a cgroup ID
        """
        return self._found("bpf_map_delete_elem", byref(_KEY.one(key)), attempt="delete an entry")

    def update_batch(self, entries: Mapping[int, int]) -> None:
        """Write many entries in the given order.

        This takes a single system call. Before Linux 5.6, the entries are written one by one.

        If this method raises, some of the entries may already have been written.

        :param entries: values by key; other entries of the map are kept
        """
        if not entries:
            return
        keys, values = _KEY.many(entries), _VALUE.many(entries.values())
        batch = (keys.buffer_info()[0], values.buffer_info()[0], byref(ctypes.c_uint32(len(entries))))
        try:
            self._call("bpf_map_update_batch", *batch, None, attempt=f"write {len(entries)} entries", remedies=_WRITE)
        except BpfError as error:
            if error.errno not in _NO_BATCH:
                raise
            for key, value in entries.items():
                self.update(key, value)

    def items(self) -> ItemsView[int, int]:
        """Return a copy of all entries as pairs. Entries that are written or deleted concurrently may be missing."""
        try:
            return self._read_batches(min(self.max_entries, _BATCH)).items()
        except BpfError as error:
            if error.errno == errno.ENOSPC:  # a hash bucket holds more entries than fit into one batch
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
        keys, values = _KEY.many([0]) * size, _VALUE.many([0]) * size
        position, count = ctypes.c_uint64(), ctypes.c_uint32()
        batch = (byref(position), keys.buffer_info()[0], values.buffer_info()[0], byref(count))
        found: dict[int, int] = {}
        start, more = None, True
        while more:
            count.value = size
            more = self._found("bpf_map_lookup_batch", start, *batch, None, attempt="read the entries")
            found.update(zip(keys[: count.value], values[: count.value], strict=True))
            start = byref(position)
        return found

    def _read_one_by_one(self) -> dict[int, int]:
        """Read all entries without batch operations, which do not exist before Linux 5.6.

        This method walks the map key by key. If another process deletes the key that the walk has reached, the kernel
        restarts the walk from the beginning. Such restarts could go on forever, so the number of steps is limited.
        """
        found: dict[int, int] = {}
        previous, key = None, _KEY.scalar()
        for _ in range(2 * self.max_entries):
            if not self._found("bpf_map_get_next_key", previous, byref(key), attempt="read the keys"):
                break
            previous = byref(_KEY.one(key.value))
            value = self.lookup(key.value)
            if value is not None:
                found[key.value] = value
        return found

    def _found(self, function: str, *arguments: object, attempt: str) -> bool:
        try:
            self._call(function, *arguments, attempt=attempt)
        except BpfError as error:
            if error.errno == errno.ENOENT:
                return False
            raise
        return True

    def _call(self, function: str, *arguments: object, attempt: str, remedies: Mapping[int, str] | None = None) -> None:
        with self._lock:
            if self._fd < 0:
                raise BpfError(errno.EBADF, f"{self._what}: {attempt}: the map is closed")
            call(function, self._fd, *arguments, attempt=f"{self._what}: {attempt}", remedies=remedies)


def _shape(kind: int, key: int, value: int) -> str:
    return (
        f"{'a hash map' if kind == _HASH else f'a map of type {kind}'} with keys of {key} and values of {value} bytes"
    )
