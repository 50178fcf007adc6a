"""A program that takes part in a run: started, frozen, killed, and ended by closing its standard input."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from examples.network_partition.log import PATIENCE, Log


class Process:
    """A program whose end is noted in the log: ``killed``, or ``failed`` with its last words.

    `run` calls a function in the place where the program is to start, such as `Network.run_at`. The program does not
    outlive this process, because its input ends then. It is a process group of its own, so that the kernel ends it even
    if it is frozen.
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

        def start() -> subprocess.Popen[str]:
            with self._output.open("a") as output:
                return subprocess.Popen(
                    command,
                    stdin=subprocess.PIPE,
                    stdout=output,
                    stderr=output,
                    env={**os.environ, "PYTHONPATH": search},
                    process_group=0,
                    text=True,
                )

        self._process = run(start)

    def say(self, line: str) -> None:
        """Send it a command."""
        assert self._process.stdin is not None
        with suppress(BrokenPipeError):  # `end` will note why it has ended
            self._process.stdin.write(line + "\n")
            self._process.stdin.flush()

    def freeze(self) -> None:
        self._process.send_signal(signal.SIGSTOP)

    def thaw(self) -> None:
        self._process.send_signal(signal.SIGCONT)

    def kill(self) -> None:
        """Kill it. Nothing that it did is logged after this."""
        self._process.kill()
        self._process.wait()
        self._log("killed")
        self._close()

    def end(self) -> None:
        """Let it end, and wait until it has. Does nothing if it was killed."""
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
