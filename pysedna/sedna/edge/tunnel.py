"""`Tunnel`: a proxy that runs next to a local controller, and adds TLS and token rotation to its connection.

A local controller reads its environment only at startup, so it would need a restart to pick up a new token. A restart
would lose the progress of its learning jobs. So the tunnel adds the current token to each WebSocket handshake. When the
token changes, the tunnel closes the connection, and the local controller reconnects.

Any client of the tunnel can act as the node. The tunnel must therefore listen on an address that only the local
controller can reach.
"""

import asyncio
import logging
import re
import socket
import ssl
from dataclasses import dataclass
from pathlib import Path

_log = logging.getLogger(__name__)

SILENCE = 30.0  # seconds after which the link counts as dead; the manager pings every 10 s
# Seconds between reads of the token file. The kubelet renews a token at least two minutes before it expires.
POLL = 10.0
_NODE_NAME = re.compile(rb"^Node-Name:[^\r\n]*", re.IGNORECASE | re.MULTILINE)
_CHUNK = 1 << 16
_FAILURES = (OSError, EOFError, ValueError, asyncio.LimitOverrunError)


@dataclass(frozen=True, slots=True)
class Tunnel:
    """Forwards connections to the manager at `host` and `port`.

    The manager must present the certificate in the PEM file `certificate`. The host names in the certificate are not
    checked, so any address that reaches the manager works. The file `token` contains the node's token. Both files are
    read again for each connection.
    """

    host: str
    port: int
    certificate: Path
    token: Path

    async def serve(self, listener: socket.socket) -> None:
        """Accept connections until the task is cancelled. The failure of a connection is logged."""
        async with asyncio.TaskGroup() as connections:
            while True:
                client, _ = await asyncio.get_running_loop().sock_accept(listener)
                connections.create_task(self._serve(client))

    async def _serve(self, client: socket.socket) -> None:
        reader, writer = await asyncio.open_connection(sock=client)
        try:
            await self._forward(reader, writer)
        except _FAILURES as error:
            reason = str(error) or f"no answer within {SILENCE:g} s"
            _log.warning("the connection to the manager at %s:%d failed: %s", self.host, self.port, reason)
        finally:
            writer.close()

    async def _forward(self, from_node: asyncio.StreamReader, to_node: asyncio.StreamWriter) -> None:
        async with asyncio.timeout(SILENCE):
            request, token = await from_node.readuntil(b"\r\n\r\n"), self._read_token()
            from_manager, to_manager = await asyncio.open_connection(self.host, self.port, ssl=self._tls())
        to_manager.write(_NODE_NAME.sub(lambda header: header[0] + b" " + token, request))
        up = asyncio.create_task(_copy(from_node, to_manager))
        down = asyncio.create_task(self._copy_answer(from_manager, to_node))
        renewal = asyncio.create_task(self._wait_for_renewal(token))
        try:
            done, _ = await asyncio.wait({up, down, renewal}, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
            if down not in done:
                # The token has changed, or the local controller has stopped sending. Close only the direction toward
                # the local controller, and keep forwarding its data until it disconnects. The data may contain reports,
                # and a local controller never sends a report twice.
                down.cancel()
                to_node.write_eof()
                async with asyncio.timeout(SILENCE):
                    await up
                    to_manager.close()
                    await to_manager.wait_closed()
        finally:
            to_manager.transport.abort()
            for task in (up, down, renewal):
                task.cancel()
            await asyncio.gather(up, down, renewal, return_exceptions=True)

    async def _copy_answer(self, from_manager: asyncio.StreamReader, to_node: asyncio.StreamWriter) -> None:
        """Copy the manager's response to the node until the manager disconnects or stays silent for too long.

        The HTTP status line is logged here because the local controller does not log it.
        """
        status = await asyncio.wait_for(from_manager.readuntil(b"\r\n"), SILENCE)
        _log.info("the manager at %s:%d answers %s", self.host, self.port, status.decode().strip())
        to_node.write(status)
        while data := await asyncio.wait_for(from_manager.read(_CHUNK), SILENCE):
            to_node.write(data)
            await to_node.drain()

    async def _wait_for_renewal(self, token: bytes) -> None:
        while self._read_token() == token:
            await asyncio.sleep(POLL)
        _log.info("the token was renewed: reconnecting")

    def _read_token(self) -> bytes:
        return self.token.read_bytes().strip()

    def _tls(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # trust the certificate even if it is not a root CA
        context.load_verify_locations(cadata=self.certificate.read_text())
        return context


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while data := await reader.read(_CHUNK):
        writer.write(data)
        await writer.drain()
