"""A contender's process, observed from outside in the same way for every language. Linux only."""

import os
import re
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

TIMEOUT = 300.0
"""Seconds that each phase of a measurement may take."""


def cpu_seconds(pid: int) -> float:
    """Return the CPU time of all threads of a process, from the clock that clock_getcpuclockid(3) names."""
    return time.clock_gettime(~pid << 3 | 2)


def wait_until(condition: Callable[[], object], what: str) -> None:
    """Poll a condition. Times are taken where things happen, so the interval is not part of any figure."""
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {TIMEOUT:g} s until {what}")
        time.sleep(0.05)


class Process:
    """A process that reports its progress in lines of output. A context manager that kills it."""

    def __init__(self, command: Sequence[str | Path], kubeconfig: str, **variables: str) -> None:
        environment = {**os.environ, "KUBECONFIG": kubeconfig, **variables}
        environment.pop("PYTHONDONTWRITEBYTECODE", None)
        self._log = tempfile.TemporaryFile()  # noqa: SIM115 - closed in __exit__
        self.started = time.monotonic()
        self.lines: dict[str, float] = {}
        """When each line was first printed."""
        self.line_count = 0
        """How many lines it has printed, including repeated ones."""
        self.start_cpu = 0.0
        """The CPU seconds that it had used at its first line."""
        self._process = subprocess.Popen(
            command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._log, text=True
        )
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def __enter__(self) -> Process:
        return self

    def __exit__(self, *_: object) -> None:
        with self._log, self._process:
            self._process.kill()
            self._reader.join()

    def _read(self) -> None:
        for line in self._process.stdout or ():
            if not self.lines:
                self.start_cpu = self.cpu()
            self.line_count += 1
            self.lines.setdefault(line.strip(), time.monotonic())

    def ask(self, what: str) -> str:
        """Send the line that it waits for, and return its next new line. `what` is as for `wait_until`."""
        known = len(self.lines)
        print(file=self._process.stdin, flush=True)
        self.wait_until(lambda: len(self.lines) > known, what)
        return [*self.lines][known]

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Stop the process for the duration of a `with` block."""
        self._process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._process.send_signal(signal.SIGCONT)

    def is_running(self) -> bool:
        """Return whether the process has not exited."""
        return self._process.poll() is None

    def cpu(self) -> float:
        """Return the CPU seconds that it has used."""
        return cpu_seconds(self._process.pid)

    def peak_mb(self) -> float:
        """Return the peak of its resident memory, in MiB."""
        return int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{self._process.pid}/status").read_text())[0]) / 1024

    def open_files(self) -> int:
        """Return how many files and sockets it has open."""
        return len(os.listdir(f"/proc/{self._process.pid}/fd"))

    def log(self) -> str:
        """Return what it has written to standard error so far."""
        file = self._log.fileno()  # `pread` leaves the position alone, which the process shares
        return os.pread(file, os.fstat(file).st_size, 0).decode(errors="replace")

    def wait_until(self, condition: Callable[[], object], what: str) -> None:
        """Like `wait_until`, but raises RuntimeError with the end of the log if the process exits or is too slow."""
        try:
            wait_until(lambda: condition() or self._process.poll() is not None, what)
        except TimeoutError as error:
            raise RuntimeError(f"{error}; the log ends with:\n{self.log()[-2000:]}") from None
        if self._process.returncode is not None:
            raise RuntimeError(f"the process exited before {what}; the log ends with:\n{self.log()[-2000:]}")

    def wait_until_idle(self, seconds: float = 0.3) -> None:
        """Wait until it uses less than 3% of a core for that long, so that work after its last write counts too."""

        def idle() -> bool:
            before = self.cpu()
            time.sleep(seconds)
            return self.cpu() - before < 0.03 * seconds

        self.wait_until(idle, "it was idle")
