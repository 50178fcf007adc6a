"""`Process`: starts a candidate or the API server as a child process, which can be frozen, killed or shut down.

These programs exit when their standard input is closed, so they do not outlive their parent, even if it is killed.
"""

import os
import signal
import subprocess
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from examples.network_partition.log import PATIENCE, Log


class Process:
    """A running program. If the program is killed or fails, a ``killed`` or ``failed`` entry is written to the log.

    A frozen program cannot notice that its standard input was closed. Each program therefore has its own process group,
    because the kernel sends SIGHUP to a stopped process group whose parent has exited.

    :param name: the name of the process in the log
    :param command: the command line
    :param log: the path of the log. The program's output goes to the file NAME.txt in the same folder
    :param run: calls a function in the network namespace in which the program must start, as `Network.run_at` does
    """

    def __init__(
        self,
        name: str,
        command: Sequence[str],
        log: str | Path,
        run: Callable[[Callable[[], subprocess.Popen[str]]], subprocess.Popen[str]] = lambda start: start(),
    ) -> None:
        self.name = name
        self._log = Log(log, name)
        self._output = Path(log).with_name(f"{name}.txt")
        self._over = False
        search = os.pathsep.join([str(Path(__file__).parents[2]), *filter(None, [os.environ.get("PYTHONPATH")])])
        # A killed program cannot remove its temporary files, so keep them in the log's folder, which the caller owns.
        environment = {**os.environ, "PYTHONPATH": search, "TMPDIR": str(self._output.parent)}

        def start() -> subprocess.Popen[str]:
            with self._output.open("a") as output:
                return subprocess.Popen(
                    command,
                    stdin=subprocess.PIPE,
                    stdout=output,
                    stderr=output,
                    env=environment,
                    process_group=0,
                    text=True,
                    bufsize=0,  # a buffer would keep a command for a program that has exited, and `close` would fail
                )

        self._process = run(start)

    def say(self, line: str) -> None:
        """Write a command to the program's standard input."""
        assert self._process.stdin is not None
        with suppress(BrokenPipeError):  # the program has exited, and `end` will log the reason
            self._process.stdin.write(line + "\n")
            self._process.stdin.flush()

    def freeze(self) -> None:
        """Suspend the program until `thaw` is called."""
        self._process.send_signal(signal.SIGSTOP)

    def thaw(self) -> None:
        """Resume the program if it is frozen."""
        self._process.send_signal(signal.SIGCONT)

    def kill(self) -> None:
        """Kill the program, and wait until it has exited. The ``killed`` entry is the program's last entry."""
        if self._process.poll() is not None:
            self.end()  # the program has already exited, so log its error if it has failed
            return
        self._process.kill()
        self._process.wait()
        self._log("killed")
        self._close()

    def end(self) -> None:
        """Close the program's standard input, and wait until the program has exited. Does nothing after `kill`."""
        if self._over:
            return
        self.thaw()
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            code = self._process.wait(PATIENCE)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
            self._log("failed", detail=f"did not end within {PATIENCE} s")
        else:
            if code != 0:
                self._log("failed", detail=f"exit code {code}: {self._output.read_text()[-2000:]}")
        self._close()

    def _close(self) -> None:
        self._over = True
        assert self._process.stdin is not None
        self._process.stdin.close()
        self._log.close()
