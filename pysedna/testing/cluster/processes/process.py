"""Starts and controls a shim, which is the helper process that runs one container."""

import json
import math
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, cast

from informers.support import write_private
from pysedna.testing.cluster.processes.files import make_directory

SHIM = [sys.executable, "-I", "-S", str(Path(__file__).with_name("shim"))]
_KILLED = 137  # 128 + SIGKILL
_MESSAGE_LIMIT = 4096  # bytes, as in a kubelet


class Process:
    """One execution of a container. The container runs under a helper process, the shim.

    :param launch: the container's command, environment and mounts; see the `launching` module.
    :param file: the file to which `launch` is written, for use by `kubectl exec` and probes.
    :param report: called with the changed fields of the `ContainerRun` when the container starts and when it ends. The
        calls come from a background thread.
    :raises OSError: if the process cannot be started, or the disk is full.
    """

    def __init__(self, launch: Mapping[str, Any], file: Path, report: Callable[[Mapping[str, Any]], None]) -> None:
        self._report, self._message_file = report, launch.get("termination_message")
        self._lock = threading.Lock()
        self._shim = subprocess.Popen(
            SHIM, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True
        )
        self._grace = math.inf
        self._thread = threading.Thread(target=self._listen, name=f"container-{self._shim.pid}", daemon=True)
        try:
            make_directory(file.parent)
            write_private(file, json.dumps({**launch, "shim": self._shim.pid}))
        except OSError:
            with self._shim:
                self._shim.kill()
            raise
        self._thread.start()
        self._send(json.dumps(launch))

    def stop(self, grace: float) -> None:
        """Send SIGTERM now and SIGKILL after `grace` seconds, without waiting.

        A later call of this method has no effect unless it passes a shorter grace period than the earlier call did.
        """
        with self._lock:
            if grace >= self._grace:
                return
            self._grace = grace
        self._send(f"stop {grace}")

    def kill(self) -> None:
        """Send SIGKILL, and wait until all processes have ended."""
        with suppress(BrokenPipeError), self._lock:
            self._input.close()
        self._thread.join()

    def wait(self, timeout: float) -> bool:
        """Wait until all processes have ended. Return False if this takes longer than `timeout` seconds."""
        self._thread.join(timeout)
        return not self._thread.is_alive()

    @property
    def _input(self) -> IO[str]:
        return cast(IO[str], self._shim.stdin)

    def _send(self, line: str) -> None:
        with suppress(BrokenPipeError, ValueError), self._lock:  # the helper process may have exited already
            self._input.write(f"{line}\n")
            self._input.flush()

    def _listen(self) -> None:
        # Use this exit code if the helper process (the shim) is killed before it reports the container's exit code.
        end: dict[str, Any] = {"exit_code": _KILLED}
        # A command that was sent after the shim had exited is still in the buffer, so closing the pipe can fail.
        with suppress(BrokenPipeError), self._shim:
            for line in cast(IO[str], self._shim.stdout):
                message = json.loads(line)
                if "started" in message:
                    self._report({"started": message["started"]})
                elif "error" in message:
                    end |= {"reason": "StartError", "message": message["error"]}
                else:
                    code = message["exit_code"]
                    end["exit_code"] = code if code >= 0 else 128 - code
                    if message["out_of_memory"]:
                        end["reason"] = "OOMKilled"
        self._report({"message": self._termination_message(), **end, "ended": time.time()})

    def _termination_message(self) -> str:
        if self._message_file is not None and os.path.isfile(self._message_file):
            with suppress(OSError), open(self._message_file, "rb") as file:
                return file.read(_MESSAGE_LIMIT).decode(errors="replace")
        return ""
