"""The supervisor process: runs one server as its child, and kills the server when the supervisor's parent exits.

`process.Server` starts the supervisor as ``python supervisor.py PARENT FOLDER COMMAND...``.

PARENT is the id of the process to watch. The supervisor kills COMMAND when that process exits, even by SIGKILL. The
supervisor detects the exit in two ways: the pipe on its standard input is closed, and its pidfd for PARENT becomes
readable. The pipe alone is not enough, because a forked child of PARENT keeps the pipe open. If the supervisor itself
is killed, the kernel kills COMMAND.

FOLDER is removed if PARENT exits without having stopped the server. If FOLDER is an empty string, nothing is removed.

Each byte on standard input is the number of a signal to send to COMMAND. PARENT does not send the signals itself,
because COMMAND might have exited and another process might have reused COMMAND's process id. Only the supervisor, as
the direct parent of COMMAND, can be sure that the id still belongs to COMMAND. The first line on standard output is the
process id of COMMAND. The supervisor exits with the exit status of COMMAND.

This module has few imports, so that it starts in about 20 ms.
"""

import ctypes
import os
import select
import shutil
import signal
import subprocess
import sys

_PR_SET_PDEATHSIG = 1
_PIDFD_OPEN = 434


def main(parent: int, directory: str, command: list[str]) -> int:
    ended_read, ended_write = os.pipe()
    signal.set_wakeup_fd(_nonblocking(ended_write))
    signal.signal(signal.SIGCHLD, lambda *_: None)
    signal.pthread_sigmask(signal.SIG_SETMASK, [])  # unblock the signals that the parent process may have blocked
    lost = _watch_parent(parent)
    process = _start(command)
    os.write(1, b"%d\n" % process.pid)
    os.close(1)
    orphaned = _forward_signals(process, ended_read, lost)
    if orphaned:
        process.kill()
    status = process.wait()
    if orphaned and directory:
        shutil.rmtree(directory, ignore_errors=True)
    return status if status >= 0 else 128 - status


def _nonblocking(descriptor: int) -> int:
    os.set_blocking(descriptor, False)
    return descriptor


def _watch_parent(parent: int) -> int:
    """Return a descriptor that becomes readable when `parent` exits. Exit if `parent` has already exited."""
    # Make the system call directly, because some builds of Python, such as conda-forge's, lack os.pidfd_open.
    descriptor: int = ctypes.CDLL(None, use_errno=True).syscall(_PIDFD_OPEN, parent, 0)
    if os.getppid() != parent:  # the parent has exited, and another process may have reused its id
        sys.exit(1)
    if descriptor < 0:
        sys.exit(f"cannot watch process {parent}: {os.strerror(ctypes.get_errno())}")
    return descriptor


def _start(command: list[str]) -> subprocess.Popen[bytes]:
    libc = ctypes.CDLL(None, use_errno=True)
    supervisor = os.getpid()

    def die_with_supervisor() -> None:
        libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
        if os.getppid() != supervisor:
            os._exit(1)

    return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=sys.stderr, preexec_fn=die_with_supervisor)


def _forward_signals(process: subprocess.Popen[bytes], ended: int, lost: int) -> bool:
    """Send each signal requested on standard input to `process`, until `process` or the supervisor's parent exits.

    Return True if the supervisor's parent has exited.
    """
    poll = select.poll()
    for descriptor in (0, ended, lost):
        poll.register(descriptor, select.POLLIN)
    while process.poll() is None:
        ready = {descriptor for descriptor, _ in poll.poll()}
        if lost in ready:
            return True
        if ended in ready:
            os.read(ended, 4096)
        if 0 in ready:
            numbers = os.read(0, 4096)
            if not numbers:
                return True
            for number in numbers:
                process.send_signal(number)
    return False


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]), sys.argv[2], sys.argv[3:]))
