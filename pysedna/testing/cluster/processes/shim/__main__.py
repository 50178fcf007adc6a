"""Runs one container as a tree of processes, and kills all of the processes when the container ends.

The first line on standard input is the *launch*, a JSON object that describes how to start the container. Later lines
have the form `stop SECONDS`. If standard input is closed, the shim assumes that the node has died and kills the
container.

This program, the *shim*, reports to the node on standard output. It first writes `{"started": TIME}` or
`{"error": TEXT}`. When the container has ended, it writes `{"exit_code": N, "out_of_memory": BOOL}`.

With the arguments `exec FILE tty|- COMMAND...`, the shim instead runs another command in the environment of a running
container, and reads the container's launch from FILE.
"""

import json
import os
import select
import signal
import sys
import time
from contextlib import suppress

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from pysedna.testing.cluster.processes.shim import spawn
    from pysedna.testing.cluster.processes.shim.addresses import Addresses
    from pysedna.testing.cluster.processes.shim.descendants import adopt, kill_all, memory_used
    from pysedna.testing.cluster.processes.shim.log import Log
    from pysedna.testing.cluster.processes.shim.pidfd import pidfd_open, pidfd_send_signal
else:
    # This directory is run as a script, so it is on sys.path. Import the sibling modules by their short names, because
    # importing them through `pysedna.testing.cluster` would load the code of the whole cluster.
    import spawn
    from addresses import Addresses
    from descendants import adopt, kill_all, memory_used
    from log import Log
    from pidfd import pidfd_open, pidfd_send_signal

_MEMORY_CHECK_SECONDS = 0.5  # the interval between checks of the container's memory usage


def main() -> None:
    """Run a container until its first process exits."""
    launch = json.loads(_read_line())
    adopt()
    container = spawn.start(launch)
    try:
        _report(error=container.error) if container.error else _report(started=time.time())
        log = Log(launch["log"])
        addresses = Addresses(container.questions, launch["address"], launch["ports"])
        exit_code, out_of_memory = _supervise(container, log, addresses, launch["memory"])
    finally:
        kill_all()
    log.drain(container.output)
    _report(exit_code=exit_code, out_of_memory=out_of_memory)


def _supervise(container: spawn.Started, log: Log, addresses: Addresses, limit: int | None) -> tuple[int, bool]:
    """Copy the container's output to the log and handle the node's stop commands, until the container exits.

    Return the exit code, and whether the container exceeded its memory limit.
    """
    deadline, out_of_memory, next_check = None, False, time.monotonic()
    exited = pidfd_open(container.pid)
    poll = select.poll()
    for descriptor in (0, container.output, exited, container.questions):
        if descriptor is not None:
            poll.register(descriptor, select.POLLIN)
    while True:
        due = [at for at in (deadline, next_check if limit else None) if at is not None]
        ready = [number for number, _ in poll.poll(max(0.0, min(due) - time.monotonic()) * 1000 if due else None)]
        if container.questions in ready and not addresses.answer():
            poll.unregister(addresses.listener)
        if container.output in ready and not log.copy(container.output):
            poll.unregister(container.output)
        if exited in ready:
            return os.waitstatus_to_exitcode(os.waitpid(container.pid, 0)[1]), out_of_memory
        if limit and time.monotonic() >= next_check:
            next_check = time.monotonic() + _MEMORY_CHECK_SECONDS
            if memory_used() > limit:
                out_of_memory, deadline = True, 0.0
        if 0 in ready:
            words = _read_line().split()
            if words:
                pidfd_send_signal(exited, signal.SIGTERM)
                deadline = time.monotonic() + float(words[1])
            else:
                poll.unregister(0)
                deadline = 0.0
        if deadline is not None and time.monotonic() >= deadline:
            pidfd_send_signal(exited, signal.SIGKILL)
            deadline = None


def _read_line() -> str:
    """Return the next line of standard input, or "" at the end of the input.

    The caller waits for input with `poll`, which cannot see data in Python's buffers. This function therefore reads
    without buffering, and leaves all following lines in the pipe.
    """
    line = b""
    while not line.endswith(b"\n") and (byte := os.read(0, 1)):
        line += byte
    return line.decode()


def _report(**message: Any) -> None:
    with suppress(BrokenPipeError):  # the node, which reads our standard output, may have died
        os.write(1, json.dumps(message).encode() + b"\n")


def execute(file: str, terminal: str, *command: str) -> int:
    """Run a command in the environment of a container, until it exits or the container ends."""
    with open(file) as stream:
        launch = json.load(stream)
    try:
        container = pidfd_open(launch["shim"])
    except ProcessLookupError:
        sys.exit("the container has ended")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    # Python would not run the handler if the signal came just before `select` began to wait. The pipe ends that wait.
    signalled, wakeup = os.pipe()
    os.set_blocking(wakeup, False)
    signal.set_wakeup_fd(wakeup)
    adopt()
    try:
        pid, questions = spawn.exec_in_container(launch, command, terminal=terminal == "tty")
        addresses = Addresses(questions, launch["address"], launch["ports"])
        exited = pidfd_open(pid)
        waiting = [exited, container, signalled, *([] if questions is None else [questions])]
        while not {exited, container, signalled}.intersection(ready := select.select(waiting, [], [])[0]):
            if not addresses.answer():
                waiting.remove(addresses.listener)
        if exited not in ready:
            return 137
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        return code if code >= 0 else 128 - code
    finally:
        kill_all()


if __name__ == "__main__":
    # Unblock all signals. The embedded cluster blocks some signals, and this process has inherited its signal mask.
    signal.pthread_sigmask(signal.SIG_SETMASK, [])
    if sys.argv[1:2] == ["exec"]:
        sys.exit(execute(*sys.argv[2:]))
    main()
