"""`KillObserver`: reports each process that the kernel kills because memory ran out, within milliseconds.

`kills.bpf.c`, on the tracepoint `mark_victim`, reports at once who was killed. The kernel's log adds whose limit was
reached, and is enough where BPF is not available.
"""

from __future__ import annotations

import ctypes
import errno
import os
import re
import select
import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Self

from qrm.bpf.objects import BpfObject
from qrm.errors import BpfError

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
        except BpfError as error:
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


class _Ring:
    """The program and its ring buffer. Needs libbpf, Linux 5.8 with BTF, CAP_BPF and CAP_PERFMON."""

    _OBJECT = Path(__file__).with_name("kills.bpf.o")
    _RECORD = struct.Struct("QQ16s")  # struct kill

    def __init__(self) -> None:
        self._object = BpfObject(self._OBJECT)
        try:
            self._ring = self._object.ring_buffer("kills")
            self._object.attach()
        except BaseException:
            self.close()
            raise

    def fileno(self) -> int:
        return self._ring.fileno()

    def read(self) -> list[Kill]:
        return [
            Kill(pid, command.partition(b"\0")[0].decode(errors="replace"), cgroup_id or None)
            for cgroup_id, pid, command in map(self._RECORD.unpack, self._ring.read())
        ]

    def close(self) -> None:
        self._object.close()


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
        """Return `kill` with the details from the kernel log."""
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
