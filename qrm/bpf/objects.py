"""`BpfObject`: the programs and maps of a compiled object file, loaded into the kernel.

libbpf adapts the programs to the running kernel (CO-RE), so one file serves all 64-bit little-endian machines.
"""

import ctypes
import errno
import os
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Self

from qrm.bpf.libbpf import ON_RECORD, call, library, read_info
from qrm.bpf.links import unpin_links
from qrm.bpf.maps import HashMap
from qrm.errors import BpfError

_LOAD = {errno.EPERM: "this needs CAP_BPF and CAP_PERFMON, and a kernel that is not locked down"}


class BpfObject:
    """Loads a BPF object file. `close` detaches and unloads its programs. Only one thread at a time may use it.

    :param path: the output of `clang -target bpf`
    :param maps: existing maps by name; each replaces the map with the same name in the object file
    :param constants: the content of the section `.rodata`, which holds the `const volatile` variables
    :raises BpfError: the file is invalid or lacks one of `maps`, or the kernel rejects a program
    """

    def __init__(self, path: Path, *, maps: Mapping[str, HashMap] | None = None, constants: bytes = b"") -> None:
        self._path = path
        self._links: dict[str, int] = {}  # by the name of the program
        self._disconnected: set[str] = set()  # the programs whose links libbpf no longer closes
        with ExitStack() as undo:
            self._object = call("bpf_object__open_file", os.fsencode(path), None, attempt=f"open {path}")
            undo.callback(library().bpf_object__close, self._object)
            for name, existing in (maps or {}).items():
                self._replace(name, existing)
            if constants:
                attempt = f"set the constants of {path.name}"
                call("bpf_map__set_initial_value", self._map(".rodata"), constants, len(constants), attempt=attempt)
            call("bpf_object__load", self._object, attempt=f"load {path.name}", remedies=_LOAD)
            self._undo = undo.pop_all()

    def attach(self) -> None:
        """Attach each program to the kernel hook that its ELF section names. If attaching fails, close this object."""
        try:
            for name, program in self._programs().items():
                link = call("bpf_program__attach", program, attempt=f"attach the program {name!r} of {self._path.name}")
                self._undo.callback(library().bpf_link__destroy, link)
                self._links[name] = link
        except BaseException:
            self.close()
            raise

    def pin_links(self, folder: str) -> None:
        """Pin the links of the programs in `folder`, so that the programs stay attached after `close`.

        Any earlier pins in `folder` are removed afterwards, so some program is attached at every moment.

        :raises BpfError: the kernel cannot pin a link, or `folder` is not in a writable BPF file system
        """
        try:
            os.makedirs(folder, mode=0o700, exist_ok=True)
            for name, link in self._links.items():
                fd, new = library().bpf_link__fd(link), f"{folder}/{name}_new"
                with suppress(FileNotFoundError):  # an agent that was killed at this point has left the pin behind
                    os.unlink(new)
                call("bpf_obj_pin", fd, os.fsencode(new), attempt=f"pin the link of {name!r} in {folder}")
                # Otherwise, libbpf would switch off a kprobe when it destroys the link, even if the link is pinned.
                if name not in self._disconnected:
                    library().bpf_link__disconnect(link)
                    self._undo.callback(os.close, fd)
                    self._disconnected.add(name)
                os.rename(new, f"{folder}/{name}")
        except BpfError:
            raise
        except OSError as error:
            raise BpfError(error.errno or 0, f"pin links in {folder}: {error.strerror}") from None
        unpin_links(folder, keep=frozenset(self._links))

    def ring_buffer(self, name: str) -> RingBuffer:
        """Return the reading end of a ring buffer, which is valid until `close`."""
        ring = RingBuffer(call("bpf_map__fd", self._map(name), attempt=f"find the ring buffer {name!r}"))
        self._undo.callback(ring.close)
        return ring

    def close(self) -> None:
        """Free all resources, and detach the programs unless their links are pinned.

        The maps that were passed to the constructor stay open.
        """
        self._undo.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _programs(self) -> dict[str, int]:
        programs, program = {}, None
        while program := library().bpf_object__next_program(self._object, program):
            programs[library().bpf_program__name(program).decode()] = program
        return programs

    def _map(self, name: str) -> int:
        found: int | None = library().bpf_object__find_map_by_name(self._object, name.encode())
        if found is None:
            raise BpfError(errno.EINVAL, f"{self._path} defines no map {name!r}")
        return found

    def _replace(self, name: str, existing: HashMap) -> None:
        defined, attempt = self._map(name), f"replace the map {name!r} of {self._path}"
        key, value = library().bpf_map__key_size(defined), library().bpf_map__value_size(defined)
        if (key, value) != (existing.key_size, existing.value_size):  # libbpf does not check this
            expected = f"keys of {existing.key_size} and values of {existing.value_size} bytes"
            raise BpfError(errno.EINVAL, f"{attempt}: expected {expected}, found {key} and {value}")
        # Clear the path at which libbpf would look for a pinned map. If the object file declares the map with
        # LIBBPF_PIN_BY_NAME, libbpf would otherwise use the map pinned at that path instead of the caller's map.
        call("bpf_map__set_pin_path", defined, None, attempt=attempt)
        call("bpf_map__reuse_fd", defined, existing.fileno(), attempt=attempt)


class RingBuffer:
    """The reading end of a BPF ring buffer. One thread at a time may use it."""

    def __init__(self, fd: int) -> None:
        self._fd = fd
        self._records: list[bytes] = []
        self._callback = ON_RECORD(self._on_record)  # keep a reference for as long as libbpf can call the callback
        self._ring: int | None = call("ring_buffer__new", fd, self._callback, None, None, attempt="map a ring buffer")

    def fileno(self) -> int:
        """Return a file descriptor that is readable while the ring buffer has unread data."""
        return self._fd

    def read(self) -> list[bytes]:
        """Return what the BPF program has written since the last call, one list item per write. Does not block.

        The list is empty after `close`.
        """
        if self._ring is not None:
            call("ring_buffer__consume", self._ring, attempt="read a ring buffer")
        records, self._records = self._records, []
        return records

    def close(self) -> None:
        """Unmap the buffer. The file descriptor stays open."""
        ring, self._ring = self._ring, None
        library().ring_buffer__free(ring)

    def _on_record(self, _context: int, data: int, size: int) -> int:
        self._records.append(ctypes.string_at(data, size))
        return 0


class _ProgramInfo(ctypes.Structure):
    """The first fields of the kernel's `struct bpf_prog_info`."""

    _fields_ = (
        ("_other_fields", ctypes.c_uint8 * 52),
        ("nr_map_ids", ctypes.c_uint32),
        ("map_ids", ctypes.c_uint64),
        ("name", ctypes.c_char * 16),
    )


def programs_using(map_id: int) -> list[str]:
    """Return the names of all loaded programs that use a map. Needs CAP_SYS_ADMIN."""
    names: list[str] = []
    program_id = ctypes.c_uint32()
    while True:
        try:
            call("bpf_prog_get_next_id", program_id.value, ctypes.byref(program_id), attempt="list the programs")
        except BpfError as error:
            if error.errno == errno.ENOENT:
                return names
            raise
        try:
            fd = call("bpf_prog_get_fd_by_id", program_id, attempt="open a program")
        except BpfError as error:
            if error.errno == errno.ENOENT:  # the program has just been unloaded
                continue
            raise
        try:
            maps = (ctypes.c_uint32 * 64)()  # the kernel allows at most 64 maps per program
            info = _ProgramInfo(nr_map_ids=len(maps), map_ids=ctypes.addressof(maps))
            read_info(fd, info, attempt="read a program")
            if map_id in maps[: info.nr_map_ids]:
                names.append(info.name.decode())
        finally:
            os.close(fd)
