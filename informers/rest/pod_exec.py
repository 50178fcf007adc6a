"""Runs a command in a container, over the WebSocket protocol of client-go's ``remotecommand``.

The transport sends the handshake like any other request, so the client's TLS settings, proxy, credentials and deadline
apply. The library wsproto encodes and decodes the WebSocket messages. The first byte of a message says which channel
the message belongs to, such as stdout.
"""

import base64
import os
from contextlib import suppress
from typing import Any

import msgspec
from wsproto.connection import Connection, ConnectionType
from wsproto.events import BytesMessage, CloseConnection, Event, Ping

from informers.errors import ApiError, MalformedResponseError
from informers.redaction import redact
from informers.rest.request import Command, CommandResult, Request
from informers.transport.response import Response
from informers.transport.transport import Call, Transport
from workqueue.clock import Deadline

# Only protocol version 5, available since Kubernetes 1.30, can signal the end of standard input.
_V5, _V4 = "v5.channel.k8s.io", "v4.channel.k8s.io"
_STDIN, _STDOUT, _STDERR, _STATUS, _CLOSE = 0, 1, 2, 3, 255
_STATUS_BYTES = 1 << 16
_MESSAGE_BYTES = 1 << 12


def execute(transport: Transport, request: Request, command: Command, timeout: float | None) -> CommandResult:
    """See `Backend.exec`."""
    protocols = [_V5] if command.stdin else [_V5, _V4]
    headers = {
        "Connection": "Upgrade",
        "Upgrade": "websocket",
        "Sec-WebSocket-Version": "13",
        "Sec-WebSocket-Key": base64.b64encode(os.urandom(16)).decode(),
        "Sec-WebSocket-Protocol": ", ".join(protocols),
    }
    query = {**request.query, "command": command.args}
    call = Call("GET", request.path, request.verb, request.resource, request.key, query, headers=headers, upgrade=True)
    about: dict[str, Any] = {"verb": call.verb, "resource": call.resource, "key": call.key, "maybe_applied": True}
    deadline, output = Deadline(timeout), _Output(command.limit_bytes)
    stream = transport.open(call, timeout)
    try:
        if (protocol := stream.header("Sec-WebSocket-Protocol")) not in protocols:
            raise MalformedResponseError(f"{transport.server}: expected {_V5}, got the protocol {protocol!r}", **about)
        stream.exchange.set_timeout(deadline.left())
        try:
            _Session(stream, output).run(command.stdin)
            status = output.status()
        except (OSError, ValueError) as error:
            raise transport.failure(error, stream.exchange, call) from error
    finally:
        transport.forget(stream)
    if (code := _exit_code(status)) is None:
        raise ApiError(redact(str(status.get("message", "the command did not start"))), status=500, **about)
    return CommandResult(code, bytes(output.channels[_STDOUT]), bytes(output.channels[_STDERR]), output.truncated)


def _exit_code(status: dict[str, Any]) -> int | None:
    match status:
        case {"status": "Success"}:
            return 0
        case {"details": {"causes": [{"reason": "ExitCode", "message": str(code)}, *_]}}:
            with suppress(ValueError):
                return int(code)
    return None


class _Output:
    """Collects the fragments of WebSocket messages by channel, up to a size limit for each channel."""

    def __init__(self, limit: int) -> None:
        self._limits = {_STDOUT: limit, _STDERR: limit, _STATUS: _STATUS_BYTES}
        self._channel: int | None = None
        self.channels = {channel: bytearray() for channel in self._limits}
        self.truncated = False

    def add(self, fragment: BytesMessage) -> None:
        data = fragment.data
        if self._channel is None and data:
            self._channel, data = data[0], data[1:]
        if self._channel in self.channels:
            room = self._limits[self._channel] - len(self.channels[self._channel])
            self.channels[self._channel] += data[:room]
            self.truncated |= len(data) > room
        if fragment.message_finished:
            self._channel = None

    def status(self) -> dict[str, Any]:
        try:
            return msgspec.json.decode(self.channels[_STATUS], type=dict[str, Any])
        except msgspec.DecodeError, RecursionError:
            raise ConnectionResetError("the connection ended before the command did") from None


class _Session:
    """The WebSocket of one command, after the handshake."""

    def __init__(self, response: Response, output: _Output) -> None:
        self._response = response
        self._frames = Connection(ConnectionType.CLIENT)
        self._output = output
        self._open = True

    def run(self, stdin: bytes) -> None:
        """Send the input, and receive until the server closes the connection."""
        if stdin:
            starts = range(0, len(stdin), _MESSAGE_BYTES)
            messages = [bytes([_STDIN]) + stdin[start : start + _MESSAGE_BYTES] for start in starts]
            self._send(*map(BytesMessage, [*messages, bytes([_CLOSE, _STDIN])]))
        while self._open:
            self._receive()

    def _send(self, *events: Event) -> None:
        self._response.connection.send(b"".join(map(self._frames.send, events)))

    def _receive(self) -> None:
        try:
            data = b"".join(self._response.read())
        except ConnectionResetError:
            # A connection reset is not always a failure. If the server has left some input unread, it resets the
            # connection after it has sent the command's final status.
            data = b""
        self._frames.receive_data(data or None)
        for event in self._frames.events():
            if isinstance(event, BytesMessage):
                self._output.add(event)
            # Answer a ping only if nothing is waiting to be sent. Otherwise our replies would pile up in memory if the
            # server keeps sending pings without reading.
            elif isinstance(event, Ping) and not self._response.connection.is_sending:
                self._send(event.response())
            elif isinstance(event, CloseConnection):
                self._open = False
                if data:
                    self._send(event.response())
                return
