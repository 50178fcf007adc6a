"""`Server`: runs one program in the background, with a log file, and kills it when this process ends."""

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
    """A program that runs in the background until it is stopped, or until the Python process that started it ends.

    The program is killed even if that Python process ends by SIGKILL. The program's output is appended to the file
    ``NAME.log`` in `directory`. The program can be started again after it has exited. Not thread-safe.
    """

    def __init__(self, name: str, *, directory: Path, temporary: bool) -> None:
        """Create a server that is not yet running.

        :param temporary: remove `directory` if the current Python process exits while the program is still running
        """
        self.name = name
        self.log_file = directory / f"{name}.log"
        self._remove = str(directory) if temporary else ""
        self._process: subprocess.Popen[bytes] | None = None
        self._pid = 0
        self._log_start = 0

    @property
    def pid(self) -> int:
        """The process id of the program. Raises ServerNotRunningError if the program is not running."""
        self._running()
        return self._pid

    @property
    def running(self) -> bool:
        """Whether the program is running. A program that `freeze` has suspended counts as running."""
        return self._process is not None and self._process.poll() is None

    def start(self, command: Sequence[str | Path], environment: Mapping[str, str] | None = None) -> None:
        """Start the program, which must not be running already, and return without waiting until it is ready.

        The program inherits the environment of this process, plus the variables in `environment`.
        """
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
                start_new_session=True,  # Ctrl-C must reach only the tests, which then stop the servers in order
            )
        output = self._process.stdout
        assert output is not None
        with output:
            self._pid = int(output.readline() or b"0")

    def wait_until(self, ready: Callable[[], bool], *, timeout: float) -> None:
        """Block until `ready()` returns True, calling it 20 times a second. OSError and HTTPError count as False.

        Raises ServerStartError if the server exits or is not ready after `timeout` seconds. The error includes the end
        of the log and, after a timeout, the last exception from `ready`.
        """
        deadline = time.monotonic() + timeout
        while True:
            reason = ""
            try:
                if ready():
                    return
            except (OSError, HTTPError) as error:  # connection refused, no certificate yet, unauthorized, ...
                reason = f": {str(error) or type(error).__name__}"
            if not self.running:
                raise ServerStartError(f"{self.name} exited with status {self.exit_status}", log=self.log_tail())
            if time.monotonic() >= deadline:
                raise ServerStartError(f"{self.name} was not ready after {timeout:g} s{reason}", log=self.log_tail())
            time.sleep(_POLL)

    @property
    def exit_status(self) -> int | None:
        """The exit status as a shell reports it, such as 137 after SIGKILL. None until the program has exited."""
        return None if self._process is None else self._process.poll()

    def log_tail(self) -> str:
        """Return the last lines that the program has logged since it was last started."""
        return "\n".join(self.log_since_start().splitlines()[-_LOG_LINES:])

    def log_since_start(self) -> str:
        """Return everything that the program has logged since it was last started."""
        if not self.log_file.exists():
            return ""
        with self.log_file.open("rb") as file:
            file.seek(self._log_start)
            return file.read().decode(errors="replace")

    def freeze(self) -> None:
        """Suspend the program with SIGSTOP, and block until all of its threads have stopped.

        The program's connections stay open. Raises ServerNotRunningError if the program is not running.
        """
        self._send(signal.SIGSTOP)
        deadline = time.monotonic() + _FREEZE_SECONDS
        while self.running and not self._all_threads_stopped() and time.monotonic() < deadline:
            time.sleep(0.001)

    def thaw(self) -> None:
        """Resume the program if it is frozen. Raises ServerNotRunningError if the program is not running."""
        self._send(signal.SIGCONT)

    def kill(self) -> None:
        """Send SIGKILL and wait for the exit. Does nothing if the program is not running."""
        self.stop(0)

    def stop(self, timeout: float) -> bool:
        """Send SIGTERM, then SIGKILL after `timeout` seconds, and wait until the program has exited.

        With a timeout of 0, only SIGKILL is sent. Returns whether the program exited without SIGKILL.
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
        # The program runs under a supervisor process (supervisor.py), which treats a closed stdin as a sign that this
        # Python process has died. Close the pipe only now, after the program has exited.
        process.stdin.close()
        return graceful

    def _all_threads_stopped(self) -> bool:
        """Return whether all threads of the program have stopped, according to /proc.

        In a thread's ``stat`` file, the state follows the program's name, which is in parentheses.
        """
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
                self._send(signal.SIGCONT)  # if the program is suspended, it must resume to handle the SIGTERM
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
