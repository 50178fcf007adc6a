"""Starts a container's first process with its mounts, address, working directory, environment and standard streams."""

import _socket
import ctypes
import os
import signal
import struct

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Any, NoReturn

    from pysedna.testing.cluster.processes.shim.addresses import intercept_calls
    from pysedna.testing.cluster.processes.shim.mounts import enter_private_mounts
else:
    from addresses import intercept_calls
    from mounts import enter_private_mounts

_PR_SET_PDEATHSIG = 1


class Started:
    """The first process of a container.

    :param questions: the file descriptor that receives seccomp notifications; see the `addresses` module.
    :param error: why the command could not be run, or an empty string if it is running.
    """

    def __init__(self, pid: int, output: int, questions: int | None, error: str) -> None:
        self.pid = pid
        self.output = output
        self.questions = questions
        self.error = error


def start(launch: dict[str, Any]) -> Started:
    """Start the container that `launch` describes. Return as soon as its command is running or has failed to start."""
    output, writer = os.pipe()
    errors, error_writer = os.pipe()
    near, far = _socket.socketpair()
    pid = os.fork()
    if pid == 0:
        near.close()
        _run(launch, writer, error_writer, far)
    for descriptor in (writer, error_writer):
        os.close(descriptor)
    far.close()
    error = b""
    while piece := os.read(errors, 4096):  # a successful exec closes the child's end of the pipe, which ends the loop
        error += piece
    os.close(errors)
    return Started(pid, output, _receive(near), error.decode())


def exec_in_container(launch: dict[str, Any], command: Sequence[str], *, terminal: bool) -> tuple[int, int | None]:
    """Run another command in a container's environment, using the standard streams of this process.

    Return the command's process ID, and the file descriptor that receives its seccomp notifications.
    """
    near, far = _socket.socketpair()
    pid = os.fork()
    if pid:
        far.close()
        return pid, _receive(near)
    environment = launch["env"]
    try:
        if terminal:
            os.login_tty(os.dup(0))
            environment = {"TERM": "xterm", **environment}
        _enter(launch)
        _send(far, intercept_calls())
        far.close()
        os.execvpe(command[0], [*command], environment)
    except OSError as error:
        os.write(2, f"cannot run {command[0]}: {error.strerror}\n".encode())
        os._exit(126 if isinstance(error, PermissionError) else 127)


def _run(launch: dict[str, Any], output: int, error_writer: int, channel: _socket.socket) -> NoReturn:
    """Set up the container's environment and execute its command. This function runs in the forked child."""
    try:
        os.setsid()
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
        _enter(launch)
        nothing = os.open("/dev/null", os.O_RDONLY)
        for source, target in ((nothing, 0), (output, 1), (output, 2)):
            os.dup2(source, target)
        _send(channel, intercept_calls())
        os.execvpe(launch["argv"][0], launch["argv"], launch["env"])
    except OSError as error:
        os.write(error_writer, f"cannot run {launch['argv'][0]}: {error.strerror or error}".encode())
    except BaseException as error:  # noqa: BLE001 - reported to the node
        os.write(error_writer, f"{type(error).__name__}: {error}".encode())
    os._exit(128)


def _enter(launch: dict[str, Any]) -> None:
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores SIGPIPE, and the command would inherit that setting
    if launch["mounts"] is not None:
        enter_private_mounts(launch["root"], launch["mounts"])
        _socket.sethostname(launch["hostname"])
    try:
        os.chdir(launch["cwd"])
    except OSError as error:
        raise OSError(error.errno, f"working directory {launch['cwd']}: {error.strerror}") from error


def _send(channel: _socket.socket, descriptor: int | None) -> None:
    if descriptor is not None:
        channel.sendmsg([b"."], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, struct.pack("i", descriptor))])
        os.close(descriptor)


def _receive(channel: _socket.socket) -> int | None:
    """Return the file descriptor that `_send` has sent, or None if the other end was closed without sending one."""
    _, ancillary, *_ = channel.recvmsg(1, 64)
    return struct.unpack("i", ancillary[0][2])[0] if ancillary else None
