"""Servers on asyncio that close every connection when they stop, also one that arrives at that moment."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from aiohttp import web


@asynccontextmanager
async def serving(
    runner: web.AppRunner, host: str, port: int, *, tls: ssl.SSLContext | None = None
) -> AsyncIterator[int]:
    """Serve an application within the block, which gets the port. Raises OSError if the address is not available.

    At the end, it stops listening, calls the application's `on_shutdown`, gives the requests in progress the runner's
    `shutdown_timeout` to end, and closes all connections.
    """
    await runner.setup()
    server = runner.server
    assert server is not None
    try:
        listener = await asyncio.get_running_loop().create_server(server, host, port, ssl=tls)
        try:
            yield listener.sockets[0].getsockname()[1]
        finally:
            await stop_listening(listener)
    finally:
        await asyncio.sleep(0)  # the server learns of the connections that were accepted last
        transports = [connection.transport for connection in server.connections if connection.transport]
        sockets = [transport.get_extra_info("socket") for transport in transports]
        await runner.cleanup()
        await asyncio.sleep(0)
        for transport, socket in zip(transports, sockets, strict=True):
            if socket.fileno() != -1:  # closing it takes until the client has read everything
                transport.abort()


async def stop_listening(listener: asyncio.Server) -> None:
    """Close the sockets that `listener` listens on. Accepted connections stay open.

    `Server.close` alone loses a connection that was accepted just before: asyncio creates its transport in the next
    iteration of the event loop, which fails if the server is closed by then, and nothing closes the socket.
    """
    for socket in listener.sockets:
        with suppress(NotImplementedError):  # the event loop of Windows has no readers
            asyncio.get_running_loop().remove_reader(socket.fileno())
    await asyncio.sleep(0)
    listener.close()
