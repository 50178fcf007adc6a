"""`KillObserver`: reports each process that the kernel kills because memory ran out, within milliseconds.

A BPF program on the tracepoint `mark_victim` reports at once who was killed. The kernel's log adds whose limit was
reached, and is enough where BPF is not available.
"""

from __future__ import annotations

import ctypes
import errno
import mmap
import os
import re
import select
import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Self

from qrm.bpf.btf import Btf
from qrm.bpf.program import STACK, Code, Helper, attach, load
from qrm.bpf.syscall import Command, MapCreate, bpf
from qrm.errors import BpfError

__all__ = ["Kill", "KillLog", "KillObserver", "mark_victim"]

_HOST_PID_NAMESPACE = 0xEFFFFFFC
"""Its inode, which is the same on every machine."""

_libc = ctypes.CDLL(None, use_errno=True)


@dataclass(frozen=True, slots=True)
class Kill:
    """A process that the kernel killed because memory ran out."""

    pid: int
    command: str = ""
    cgroup_id: int | None = None
    """The ID of its cgroup in the hierarchy of the memory controller; None if unknown."""
    cgroup: str = ""
    """The path of that cgroup below the root of the hierarchy; empty if unknown."""
    limit: str = ""
    """The cgroup whose memory limit was reached, "/" for the whole machine; empty if unknown, or if only some NUMA
    nodes are full.
    """


class KillObserver:
    """Reports kills. One thread at a time may use it; it may wait for `fileno` with `select` and others.

    :raises BpfError: this process may neither load the program nor read the kernel's log
    """

    def __init__(self) -> None:
        self.problems: tuple[str, ...] = ()
        """Why a source is missing, so that reports may be late or incomplete."""
        self.local_ids = os.stat("/proc/self/ns/pid").st_ino == _HOST_PID_NAMESPACE
        """Whether this process sees the process IDs that the kernel reports. On a node of kind, it sees others."""
        self._ring: _Ring | None = None
        self._log: _KernelLog | _SystemLog | None = None
        try:
            self._ring = _Ring()
        except (BpfError, LookupError, OSError, ValueError) as error:
            self.problems += (f"no BPF program: {error}",)
        try:
            self._log = _KernelLog()
        except OSError as error:
            try:
                self._log = _SystemLog() if self._ring else None
            except OSError:  # the first error is more useful
                self._log = None
            if self._log is None:
                self.problems += (f"no kernel log: {error}",)
        if self._ring is None and self._log is None:
            raise BpfError(errno.EPERM, f"cannot observe kills: {'; '.join(self.problems)}")

    def fileno(self) -> int:
        """Return a file descriptor that becomes readable when there may be something to `read`."""
        source = self._ring or self._log
        return source.fileno() if source else -1

    def read(self) -> list[Kill]:
        """Return the kills since the last call, without waiting."""
        source = self._ring or self._log
        return source.read() if source else []

    def complete(self, kills: Sequence[Kill]) -> Sequence[Kill]:
        """Return the kills with what the kernel's log says about them.

        React to the kills first: a long log takes some milliseconds, in which the kernel may kill again.

        :param kills: as `wait` or `read` returned them
        """
        if self._ring is None or self._log is None:
            return kills
        self._log.read()
        return [self._log.complete(kill) for kill in kills]

    def wait(self, timeout: float) -> list[Kill]:
        """Return as soon as there are kills, or after `timeout` seconds with an empty list.

        :param timeout: seconds to wait for the first kill
        """
        kills = self.read()
        if not kills:
            poll = select.poll()
            poll.register(self.fileno(), select.POLLIN)
            if poll.poll(timeout * 1000):
                kills = self.read()
        return kills

    def close(self) -> None:
        """Detach the program and free all resources."""
        for source in (self._ring, self._log):
            if source:
                source.close()
        self._ring = self._log = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


_RECORD = struct.Struct("<QI4x16s")  # the cgroup's ID, the process, its command


def mark_victim(btf: Btf, ring: int) -> Code:
    """Assemble the program: it puts a `_RECORD` of each victim into the ring buffer with the file descriptor `ring`."""
    record = -8 - _RECORD.size
    code = Code()
    code.load(6, 1, 0)
    code.set(7, 0)
    for position in range(0, _RECORD.size, 8):
        code.store(record + position, 7)
    if btf.tracepoint_takes_pointer("mark_victim"):
        memory = btf.enumerator("cgroup_subsys_id", "memory_cgrp_id")
        code.read(record + 8, 4, 6, btf.offset("task_struct", "tgid"))
        code.read(record + 16, 16, 6, btf.offset("task_struct", "comm"))
        code.follow(7, 6, btf.offset("task_struct", "cgroups"))
        code.follow(7, 7, btf.offset("css_set", "subsys") + 8 * memory)
        code.follow(7, 7, btf.offset("cgroup_subsys_state", "cgroup"))
        code.follow(7, 7, btf.offset("cgroup", "kn"))
        code.read(record, 8, 7, btf.offset("kernfs_node", "id"))
    else:  # older kernels give the process ID instead of the process
        code.store(record + 8, 6, 4)
    code.use_map(1, ring)
    code.copy(2, STACK)
    code.add(2, record)
    code.set(3, _RECORD.size)
    code.set(4, 0)
    code.call(Helper.RINGBUF_OUTPUT)
    code.exit(0)
    return code


class _Ring:
    """The program and its ring buffer. Needs Linux 5.8 with BTF, CAP_BPF and CAP_PERFMON."""

    _TYPE, _SIZE = 27, 1 << 16
    _BUSY, _DISCARDED, _LENGTH = 1 << 31, 1 << 30, (1 << 30) - 1

    def __init__(self) -> None:
        self._fds: list[int] = []
        try:
            ring = MapCreate(type=self._TYPE, max_entries=self._SIZE, name=b"oom_kills")
            self._fds.append(bpf(Command.MAP_CREATE, ring, "create a ring buffer"))
            program = load(mark_victim(Btf.of_kernel(), self._fds[0]), "oom_kills")
            try:
                self._fds.append(attach(program, "mark_victim"))
            finally:
                os.close(program)
            self._consumed = mmap.mmap(self._fds[0], mmap.PAGESIZE)
            # The kernel maps the data twice in a row, so that no record is split.
            size = mmap.PAGESIZE + 2 * self._SIZE
            self._produced = mmap.mmap(self._fds[0], size, prot=mmap.PROT_READ, offset=mmap.PAGESIZE)
        except BaseException:
            self.close()
            raise

    def fileno(self) -> int:
        return self._fds[0]

    def read(self) -> list[Kill]:
        kills = []
        (position,) = struct.unpack_from("<Q", self._consumed)
        while position < struct.unpack_from("<Q", self._produced)[0]:
            start = mmap.PAGESIZE + position % self._SIZE
            (header,) = struct.unpack_from("<I", self._produced, start)
            if header & self._BUSY:  # the kernel is still writing it
                break
            if not header & self._DISCARDED:
                cgroup, pid, command = _RECORD.unpack_from(self._produced, start + 8)
                kills.append(Kill(pid, command.partition(b"\0")[0].decode(errors="replace"), cgroup or None))
            position += 8 + ((header & self._LENGTH) + 7 & ~7)
            struct.pack_into("<Q", self._consumed, 0, position)
        return kills

    def close(self) -> None:
        while self._fds:
            os.close(self._fds.pop())


class KillLog:
    """Finds kills in the lines of the kernel's log. Pure."""

    _REASON = re.compile(
        r"oom-kill:constraint=CONSTRAINT_(?P<constraint>\w+),.*?(?:oom_memcg=(?P<limit>.*?)|global_oom),task_memcg=(?P<cgroup>.*),"
        r"task=(?P<command>.*),pid=(?P<pid>\d+),uid=\d+"
    )
    # Patterns that start with a literal are fast, even in a long log.
    _KILLED = re.compile(r": Killed process (?P<pid>\d+) \((?P<command>.*?)\) total-vm")
    _KEPT = 100

    def __init__(self) -> None:
        self._reasons: dict[int, Kill] = {}

    def add(self, lines: Iterable[str]) -> list[Kill]:
        """Return the kills that these lines report."""
        kills = []
        for line in lines:
            if reason := self._REASON.search(line):
                # The kernel writes this line before it kills, but at most ten times in five seconds.
                pid = int(reason["pid"])
                limit = reason["limit"] or ("/" if reason["constraint"] == "NONE" else "")
                self._reasons[pid] = Kill(pid, reason["command"], None, reason["cgroup"], limit)
                while len(self._reasons) > self._KEPT:
                    del self._reasons[next(iter(self._reasons))]
            elif killed := self._KILLED.search(line):
                limit = "" if "Memory cgroup out of memory" in line else "/"
                kills.append(self.complete(Kill(int(killed["pid"]), killed["command"], limit=limit)))
        return kills

    def complete(self, kill: Kill) -> Kill:
        """Return `kill` with what the log said about it."""
        reason = self._reasons.get(kill.pid)
        if reason is None or kill.command not in ("", reason.command):  # an earlier process had the same ID
            return kill
        return replace(reason, cgroup_id=kill.cgroup_id)


class _KernelLog:
    """The kernel's log from now on. Needs CAP_SYSLOG and the device."""

    def __init__(self) -> None:
        self._fd = os.open("/dev/kmsg", os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        os.lseek(self._fd, 0, os.SEEK_END)
        self._kills = KillLog()
        self.complete = self._kills.complete

    def fileno(self) -> int:
        return self._fd

    def read(self) -> list[Kill]:
        lines = []
        while True:
            try:
                lines.append(os.read(self._fd, 8192).decode(errors="replace"))
            except BlockingIOError:
                return self._kills.add(lines)
            except BrokenPipeError:  # lines were overwritten before they were read; continue with the oldest
                continue

    def close(self) -> None:
        os.close(self._fd)


class _SystemLog:
    """The end of the kernel's log through syslog(2), which works in containers without the device. Needs CAP_SYSLOG.

    It cannot be waited for, so it only completes the kills that the program reports.
    """

    _READ_ALL, _SIZE = 3, 1 << 17

    def __init__(self) -> None:
        self.read()

    def fileno(self) -> int:
        return -1

    def read(self) -> list[Kill]:
        buffer = ctypes.create_string_buffer(self._SIZE)
        length = _libc.klogctl(self._READ_ALL, buffer, self._SIZE)
        if length < 0:
            raise OSError(ctypes.get_errno(), "cannot read the kernel's log")
        self._kills = KillLog()
        self._kills.add(buffer.raw[:length].decode(errors="replace").splitlines())
        return []

    def complete(self, kill: Kill) -> Kill:
        return self._kills.complete(kill)

    def close(self) -> None:
        """Nothing is open."""
