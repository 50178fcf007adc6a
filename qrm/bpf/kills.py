"""`KillObserver`: reports each process that the kernel kills because memory ran out, within milliseconds.

The BPF program `kills.bpf.c` runs on the tracepoint `mark_victim`, and immediately reports which process was killed.
The kernel log also says which memory limit was reached. Where BPF is not available, only the kernel log is used.
"""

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
"""The inode number of the host's PID namespace, which is the same on every machine."""

_libc = ctypes.CDLL(None, use_errno=True)


@dataclass(frozen=True, slots=True)
class Kill:
    """A process that the kernel killed because memory ran out."""

    pid: int
    command: str = ""
    cgroup_id: int | None = None
    """The ID of the process's cgroup in the hierarchy of the memory controller; None if unknown."""
    cgroup: str = ""
    """The path of the process's cgroup below the root of the hierarchy; empty if unknown."""
    limit: str = ""
    """The cgroup whose memory limit was reached, or "/" if the whole machine ran out of memory.

    It is empty if the limit is unknown, or if only some NUMA nodes ran out of memory.
    """


class KillObserver:
    """Reports OOM kills.

    Only one thread at a time may use an observer. To wait for kills with `select` or a similar call, use `fileno`.

    :raises BpfError: this process can neither load the BPF program that reports kills nor read the kernel log
    """

    def __init__(self) -> None:
        self.problems: tuple[str, ...] = ()
        """Why the BPF program or the kernel log is unavailable. Reports of kills may then be late or incomplete."""
        self.local_ids = os.stat("/proc/self/ns/pid").st_ino == _HOST_PID_NAMESPACE
        """Whether the process IDs that the kernel reports are valid in this process's PID namespace.

        This is false if the node is itself a container with its own PID namespace, as in a cluster created by kind.
        """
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
            except OSError:  # syslog(2) failed too; report the earlier, more useful error from opening /dev/kmsg
                self._log = None
            if self._log is None:
                self.problems += (f"no kernel log: {error}",)
        if self._ring is None and self._log is None:
            raise BpfError(errno.EPERM, f"cannot observe kills: {'; '.join(self.problems)}")

    def fileno(self) -> int:
        """Return a file descriptor that becomes readable when `read` might have kills to return."""
        source = self._ring or self._log
        return source.fileno() if source else -1

    def read(self) -> list[Kill]:
        """Return the kills since the last call, without waiting."""
        source = self._ring or self._log
        return source.read() if source else []

    def complete(self, kills: Sequence[Kill]) -> Sequence[Kill]:
        """Return the kills, completed with the details from the kernel log.

        React to the kills before calling this method. Reading a long log takes several milliseconds, during which the
        kernel may kill again.

        :param kills: the result of `wait` or `read`
        """
        if self._ring is None or self._log is None:
            return kills
        self._log.read()
        return [self._log.complete(kill) for kill in kills]

    def wait(self, timeout: float) -> list[Kill]:
        """Wait for OOM kills and return them. Return an empty list if there is no kill within `timeout` seconds.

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
        """Detach the BPF program that reports kills, and free all resources."""
        for source in (self._ring, self._log):
            if source:
                source.close()
        self._ring = self._log = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class _Ring:
    """The kill-reporting BPF program and its ring buffer. Needs libbpf, Linux 5.8 with BTF, CAP_BPF and CAP_PERFMON."""

    _OBJECT = Path(__file__).with_name("kills.bpf.o")
    _RECORD = struct.Struct("QQ16s")  # must match `struct kill` in kills.bpf.c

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
    """Parses OOM kills from the lines of the kernel log. It does no I/O."""

    _REASON = re.compile(
        r"oom-kill:constraint=CONSTRAINT_(?P<constraint>\w+),.*?(?:oom_memcg=(?P<limit>.*?)|global_oom),task_memcg=(?P<cgroup>.*),"
        r"task=(?P<command>.*),pid=(?P<pid>\d+),uid=\d+"
    )
    # This pattern starts with literal text, which keeps the search fast even in a long log.
    _KILLED = re.compile(r": Killed process (?P<pid>\d+) \((?P<command>.*?)\) total-vm")
    _KEPT = 100

    def __init__(self) -> None:
        self._reasons: dict[int, Kill] = {}

    def add(self, lines: Iterable[str]) -> list[Kill]:
        """Return the kills that these lines report."""
        kills = []
        for line in lines:
            if reason := self._REASON.search(line):
                # This line gives the reason for the kill that the log reports next. The kernel logs at most ten such
                # lines in five seconds, so some kills come without a reason.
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
        # If `reason` and `kill` have different command names, the log entry is about an earlier process with this PID.
        if reason is None or kill.command not in ("", reason.command):
            return kill
        return replace(reason, cgroup_id=kill.cgroup_id)


class _KernelLog:
    """Reads new lines of the kernel log from /dev/kmsg. Needs CAP_SYSLOG and access to that device."""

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
            except BrokenPipeError:  # unread lines were overwritten; continue with the oldest line that remains
                continue

    def close(self) -> None:
        os.close(self._fd)


class _SystemLog:
    """Reads the end of the kernel log through syslog(2), which works in containers without /dev/kmsg. Needs CAP_SYSLOG.

    syslog(2) offers no file descriptor that signals new lines, so this class cannot be used to wait for kills. It only
    looks up the details of kills that the BPF program has already reported.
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
        """Do nothing, because this class keeps no file open."""
