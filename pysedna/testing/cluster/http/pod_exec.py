"""Runs a command in a container, over the WebSocket protocol of `kubectl exec` and `kubectl cp`.

Each message begins with the number of a channel. In version 5 of the protocol, the client can close a channel to signal
the end of standard input.
"""

import asyncio
import json
import os
import struct
from collections.abc import Callable, Coroutine, Mapping
from contextlib import closing, suppress
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import Any

import msgspec
from aiohttp import WSMsgType, web

from informers import BadRequestError
from pysedna.serving.http import messages
from pysedna.testing.cluster.http.pod_logs import is_set
from pysedna.testing.cluster.processes.process import SHIM

_PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io")
_STDIN, _STDOUT, _STDERR, _ERROR, _RESIZE, _CLOSE = 0, 1, 2, 3, 4, 255
type Write = Callable[[bytes], Coroutine[Any, Any, None]]


async def execute(request: web.BaseRequest, launch: Path) -> web.StreamResponse:
    """Run the requested command in the environment of a running container.

    :param launch: the JSON file that records how the container was started, including its environment and mounts.
    """
    command = request.query.getall("command", [])
    if not command:
        raise BadRequestError("you must specify at least 1 command for the container")
    socket = web.WebSocketResponse(protocols=_PROTOCOLS)
    if not socket.can_prepare(request):
        raise BadRequestError("exec requires a WebSocket: use kubectl 1.31 or newer")
    await socket.prepare(request)
    shim = [*SHIM, "exec", str(launch)]
    if is_set(request.query, "tty"):
        code = await _run_in_terminal(socket, shim, command)
    else:
        code = await _run_with_pipes(socket, shim, command, request.query)
    with suppress(ConnectionError):
        await socket.send_bytes(bytes([_ERROR]) + msgspec.json.encode(exit_status(code)))
    await socket.close()
    return socket


def exit_status(code: int) -> dict[str, Any]:
    """Return the Status object that reports the command's exit code to the client."""
    if code == 0:
        return {"metadata": {}, "status": "Success"}
    return {
        "metadata": {},
        "status": "Failure",
        "reason": "NonZeroExitCode",
        "message": f"command terminated with non-zero exit code: exit status {code}",
        "details": {"causes": [{"reason": "ExitCode", "message": str(code)}]},
    }


async def _run_with_pipes(
    socket: web.WebSocketResponse, shim: list[str], command: list[str], query: Mapping[str, str]
) -> int:
    # A client may disconnect without reading all of the command's output. Pipes that asyncio has created would stay
    # open in that case. We therefore create the output pipes ourselves, so that we can close them.
    pipes = {channel: os.pipe() for channel, name in ((_STDOUT, "stdout"), (_STDERR, "stderr")) if is_set(query, name)}
    stdout, stderr = (pipes[channel][1] if channel in pipes else DEVNULL for channel in (_STDOUT, _STDERR))
    process = await asyncio.create_subprocess_exec(*shim, "-", *command, stdin=PIPE, stdout=stdout, stderr=stderr)
    for _, far in pipes.values():
        os.close(far)
    stdin = process.stdin
    assert stdin is not None
    if not is_set(query, "stdin"):
        stdin.close()

    async def write(data: bytes) -> None:
        stdin.write(data)
        await stdin.drain()

    outputs = [_send(socket, channel, near) for channel, (near, _) in pipes.items()]
    return await _serve(socket, process, outputs, write, close=stdin.close)


async def _run_in_terminal(socket: web.WebSocketResponse, shim: list[str], command: list[str]) -> int:
    import fcntl  # imported here because Windows does not have fcntl and termios
    import termios

    near, far = os.openpty()
    process = await asyncio.create_subprocess_exec(*shim, "tty", *command, stdin=far, stdout=far, stderr=far)
    os.close(far)
    loop = asyncio.get_running_loop()
    writing, _ = await loop.connect_write_pipe(asyncio.BaseProtocol, os.fdopen(near, "wb", 0))

    async def write(data: bytes) -> None:
        writing.write(data)

    def resize(data: bytes) -> None:
        size = json.loads(data)
        fcntl.ioctl(near, termios.TIOCSWINSZ, struct.pack("HHHH", size["Height"], size["Width"], 0, 0))

    try:
        return await _serve(socket, process, [_send(socket, _STDOUT, os.dup(near))], write, resize=resize)
    finally:
        writing.close()


async def _serve(
    socket: web.WebSocketResponse,
    process: asyncio.subprocess.Process,
    outputs: list[Coroutine[Any, Any, None]],
    write: Write,
    *,
    close: Callable[[], None] = lambda: None,
    resize: Callable[[bytes], None] = lambda data: None,
) -> int:
    """Forward input and output until the command exits. Terminate the command if the client disconnects."""

    async def receive() -> None:
        async for message in messages(socket):
            if message.type not in (WSMsgType.BINARY, WSMsgType.TEXT) or not message.data:
                continue
            payload = message.data.encode() if message.type is WSMsgType.TEXT else message.data
            channel, data = payload[0], payload[1:]
            if channel == _STDIN:
                with suppress(ConnectionError):  # the command has closed its input
                    await write(data)
            elif channel == _RESIZE:
                resize(data)
            elif channel == _CLOSE and data == bytes([_STDIN]):
                close()
        with suppress(ProcessLookupError):
            process.terminate()

    receiving = asyncio.create_task(receive())
    try:
        await asyncio.gather(*outputs)
        return await process.wait()
    finally:
        receiving.cancel()
        if process.returncode is None:
            process.terminate()
        # Wait for the process even if this task is cancelled. A stopping server cancels the task, and must not close
        # its event loop before the process has exited.
        while process.returncode is None:
            with suppress(asyncio.CancelledError):
                await process.wait()


async def _send(socket: web.WebSocketResponse, channel: int, descriptor: int) -> None:
    """Send everything that can be read from a file descriptor to a channel, and then close the descriptor."""
    loop, output, file = asyncio.get_running_loop(), asyncio.StreamReader(), os.fdopen(descriptor, "rb", 0)
    reading, _ = await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(output), file)
    with closing(reading), suppress(OSError):  # the client has disconnected, or the terminal was closed
        while data := await output.read(1 << 15):
            await socket.send_bytes(bytes([channel]) + data)
