"""The relay passes the connections to a Service on to its pods."""

import asyncio
import gc
from typing import Any
from unittest.mock import Mock

from pysedna.testing.cluster.processes.relay import Relay
from pysedna.testing.control_plane.ports import free_ports
from tests.support.waiting import TIMEOUT
from tests.testing.cluster.processes.test_services import pod, service


def test_a_client_that_has_stopped_sending_gets_its_answer_after_a_garbage_collection() -> None:
    async def answer() -> bytes:
        has_read_all, may_answer = asyncio.Event(), asyncio.Event()
        handlers: list[Any] = []

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            handlers.append(asyncio.current_task())
            await reader.read()
            has_read_all.set()
            await may_answer.wait()
            writer.write(b"answer")
            writer.close()

        async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
            (port,) = free_ports(1)
            ports = [{"port": port, "targetPort": server.sockets[0].getsockname()[1]}]
            web = service("web", clusterIP="127.0.0.1", ports=ports)
            relay = Relay(Mock(get=lambda key: web), Mock(list=lambda namespace: [pod("127.0.0.1")]), Mock(), Mock())
            await relay.reconcile(web.key, Mock())
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write_eof()
            await has_read_all.wait()
            gc.collect()
            may_answer.set()
            received = await reader.read()
            writer.close()
            return received

    assert asyncio.run(asyncio.wait_for(answer(), TIMEOUT)) == b"answer"
