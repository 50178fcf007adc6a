"""`Server`: runs one program in the background, with a log file, and kills it when this process ends."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from urllib3.exceptions import HTTPError

from pysedna.testing.control_plane import supervisor
from pysedna.testing.control_plane.errors import ServerNotRunningError, ServerStartError

_LOG_LINES = 20
_POLL = 0.05
_FREEZE_SECONDS = 10.0


class Server:
    """A program that runs until it is stopped or this process ends, even by SIGKILL. Not thread-safe.

    Its output is appended to ``FOLDER/NAME.log``. It can be started again after it has exited.
    """

    def __init__(self, name: str, *, directory: Path, temporary: bool) -> None:
        """`temporary`: remove the directory if this process is killed."""
        self.name = name
        self.log_file = directory / f"{name}.log"
        self._remove = str(directory) if temporary else ""
        self._process: subprocess.Popen[bytes] | None = None
        self._pid = 0
        self._log_start = 0

    @property
    def pid(self) -> int:
        """The process id. Raises ServerNotRunningError."""
        self._running()
        return self._pid

    @property
    def running(self) -> bool:
        """Whether the process exists, frozen or not."""
        return self._process is not None and self._process.poll() is None

    def start(self, command: Sequence[str | Path], environment: Mapping[str, str] | None = None) -> None:
        """Start the program with `environment` added to ours, and do not wait for it. It must not be running."""
        assert not self.running, f"{self.name} is already running"
        self.stop(0)
        with self.log_file.open("ab") as log:
            self._log_start = log.tell()
            self._process = subprocess.Popen(
                [sys.executable, "-I", "-S", supervisor.__file__, str(os.getpid()), self._remove, *map(str, command)],
                env={**os.environ, **(environment or {})},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                bufsize=0,
                start_new_session=True,  # Ctrl-C must reach the tests only, which then stop the servers in order
            )
        output = self._process.stdout
        assert output is not None
        with output:
            self._pid = int(output.readline() or b"0")

    def wait_until(self, ready: Callable[[], bool], *, timeout: float) -> None:
        """Block until `ready()` returns True, calling it 20 times a second. OSError and HTTPError count as False.

        Raises ServerStartError if the server exits or is not ready after `timeout` seconds, with the last exception
        and the end of the log.
        """
        deadline = time.monotonic() + timeout
        while True:
            reason = ""
            try:
                if ready():
                    return
            except (OSError, HTTPError) as error:  # connection refused, no certificate yet, unauthorized, ...
                reason = f": {error or type(error).__name__}"
            if not self.running:
                raise ServerStartError(f"{self.name} exited with status {self.exit_status}", log=self.log_tail())
            if time.monotonic() >= deadline:
                raise ServerStartError(f"{self.name} was not ready after {timeout:g} s{reason}", log=self.log_tail())
            time.sleep(_POLL)

    @property
    def exit_status(self) -> int | None:
        """The exit status as in a shell (137: killed); None while the program runs and before its first start."""
        return None if self._process is None else self._process.poll()

    def log_tail(self) -> str:
        """The last lines of the log since the last start."""
        return "\n".join(self.log_since_start().splitlines()[-_LOG_LINES:])

    def log_since_start(self) -> str:
        """The log since the last start."""
        if not self.log_file.exists():
            return ""
        with self.log_file.open("rb") as file:
            file.seek(self._log_start)
            return file.read().decode(errors="replace")

    def freeze(self) -> None:
        """Suspend the program with SIGSTOP. Its connections stay open. Raises ServerNotRunningError.

        Blocks until all of its threads have stopped.
        """
        self._send(signal.SIGSTOP)
        deadline = time.monotonic() + _FREEZE_SECONDS
        while self.running and not self._all_threads_stopped() and time.monotonic() < deadline:
            time.sleep(0.001)

    def thaw(self) -> None:
        """Resume a frozen program. Does nothing if it is not frozen. Raises ServerNotRunningError."""
        self._send(signal.SIGCONT)

    def kill(self) -> None:
        """Send SIGKILL and wait for the exit. Does nothing if the program is not running."""
        self.stop(0)

    def stop(self, timeout: float) -> bool:
        """Send SIGTERM, then SIGKILL after `timeout` seconds, and wait for the exit. With a timeout of 0 only SIGKILL.

        Returns whether the program exited without SIGKILL.
        """
        process = self._process
        if process is None:
            return True
        graceful = self._exits_within(process, timeout)
        if not graceful:
            with suppress(ServerNotRunningError):
                self._send(signal.SIGKILL)
            process.wait()
        assert process.stdin is not None
        process.stdin.close()  # last, because this tells the supervisor that we are gone
        return graceful

    def _all_threads_stopped(self) -> bool:
        """Read the states from /proc, where each follows the program's name in parentheses."""
        try:
            tasks = list(Path(f"/proc/{self._pid}/task").iterdir())
            states = [(task / "stat").read_text().rpartition(")")[2].split()[0] for task in tasks]
        except FileNotFoundError:  # a thread or the whole process has exited
            return False
        return all(state in "TtZX" for state in states)

    def _exits_within(self, process: subprocess.Popen[bytes], timeout: float) -> bool:
        if timeout > 0:
            with suppress(ServerNotRunningError):
                self._send(signal.SIGTERM)
                self._send(signal.SIGCONT)  # a frozen process handles no signals
        try:
            process.wait(timeout)
        except subprocess.TimeoutExpired:
            return False
        return True

    def _send(self, number: int) -> None:
        stdin = self._running().stdin
        assert stdin is not None
        try:
            stdin.write(bytes([number]))
        except BrokenPipeError:
            raise ServerNotRunningError(f"{self.name} has exited") from None

    def _running(self) -> subprocess.Popen[bytes]:
        if self._process is None or not self.running:
            raise ServerNotRunningError(f"{self.name} is not running")
        return self._process
