"""The tunnel between a local controller and the manager, seen from both ends of its connections."""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import trustme

from pysedna.sedna.edge import tunnel
from pysedna.serving.addresses import listen

type End = tuple[asyncio.StreamReader, asyncio.StreamWriter]
AUTHORITY = trustme.CA()
MANAGER = AUTHORITY.issue_cert("another-name")


@dataclass
class Ends:
    port: int
    accepted: asyncio.Queue[End]
    writers: list[asyncio.StreamWriter]

    async def dial(self) -> End:
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        self.writers.append(writer)
        writer.write(b"GET / HTTP/1.1\r\nNode-Name: edge-0\r\nUpgrade: websocket\r\n\r\n")
        return reader, writer

    async def connect(self, token: bytes) -> tuple[End, End]:
        """The ends of the node and the manager, after a handshake that must carry `token`."""
        node, manager = await self.dial(), await self.accepted.get()
        request = await manager[0].readuntil(b"\r\n\r\n")
        assert request == b"GET / HTTP/1.1\r\nNode-Name: edge-0 %b\r\nUpgrade: websocket\r\n\r\n" % token
        manager[1].write(b"HTTP/1.1 101 Switching Protocols\r\n\r\n")
        assert b" 101 " in await node[0].readuntil(b"\r\n\r\n")
        return node, manager


@contextlib.asynccontextmanager
async def running(folder: Path, trusted: trustme.LeafCert = MANAGER) -> AsyncIterator[Ends]:
    trusted.cert_chain_pems[0].write_to_path(folder / "certificate")
    (folder / "token").write_text("first\n")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    MANAGER.configure_cert(context)

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        ends.writers.append(writer)
        ends.accepted.put_nowait((reader, writer))

    with listen("127.0.0.1", 0) as listener:
        ends = Ends(listener.getsockname()[1], asyncio.Queue(), [])
        async with await asyncio.start_server(accept, "127.0.0.1", 0, ssl=context) as server, asyncio.timeout(60):
            port = server.sockets[0].getsockname()[1]
            forward = tunnel.Tunnel("127.0.0.1", port, folder / "certificate", folder / "token")
            serving = asyncio.create_task(forward.serve(listener))
            try:
                yield ends
            finally:
                serving.cancel()
                await asyncio.wait({serving})
                for writer in ends.writers:
                    writer.transport.abort()


def test_a_renewed_token_is_used_at_once_and_no_report_is_lost(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tunnel, "POLL", 0.01)

    async def scenario() -> None:
        async with running(tmp_path) as ends:
            (from_tunnel, node), (manager, _) = await ends.connect(b"first")
            (tmp_path / "new").write_text("second")
            (tmp_path / "new").replace(tmp_path / "token")
            assert await from_tunnel.read() == b""
            node.write(b"a report that was under way")
            node.close()
            assert await manager.read() == b"a report that was under way"
            await ends.connect(b"second")

    asyncio.run(scenario())


def test_only_the_certificate_in_the_file_gets_the_token(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    async def scenario() -> None:
        async with running(tmp_path, trusted=AUTHORITY.issue_cert("127.0.0.1")) as ends:
            from_tunnel, _ = await ends.dial()
            assert await from_tunnel.read() == b""
            assert ends.accepted.empty()
            MANAGER.cert_chain_pems[0].write_to_path(tmp_path / "certificate")
            await ends.connect(b"first")

    asyncio.run(scenario())
    assert "certificate verify failed" in caplog.text


@pytest.mark.parametrize("silent", [True, False])
def test_the_node_is_disconnected_when_the_manager_is_silent_or_hangs_up(
    silent: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def scenario() -> None:
        async with running(tmp_path) as ends:
            (from_tunnel, _), (_, manager) = await ends.connect(b"first")
            manager.write(b"ping")
            if silent:
                monkeypatch.setattr(tunnel, "SILENCE", 0.01)
            else:
                manager.close()
            assert await from_tunnel.read() == b"ping"

    asyncio.run(scenario())
