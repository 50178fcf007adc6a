"""The server's end of `kubectl exec`. `tests/controller/test_logs_and_exec.py` runs whole commands."""

import asyncio
from collections.abc import AsyncIterator
from unittest.mock import Mock

import pytest

from pysedna.testing.cluster.http import pod_exec


def test_a_cancelled_request_waits_until_its_command_has_ended(monkeypatch: pytest.MonkeyPatch) -> None:
    async def silence(socket: object) -> AsyncIterator[object]:
        yield await asyncio.Event().wait()

    async def play() -> None:
        process = await asyncio.create_subprocess_exec("sleep", "600")
        request = asyncio.create_task(pod_exec._serve(Mock(), process, [], Mock()))
        while not request.done():  # a server that stops cancels more than once
            await asyncio.sleep(0)
            request.cancel()
        assert request.cancelled()
        assert process.returncode is not None

    monkeypatch.setattr(pod_exec, "messages", silence)
    asyncio.run(play())
