"""A reconcile that does not return is logged with its key, and with a stack that starts in the user's code."""

import asyncio
import re
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager
from typing import Any

import pytest

from informers import ObjectKey
from pysedna.controller import Context, Manager
from pysedna.controller.loop.attempt import Attempt
from pysedna.controller.loop.reporting.watchdog import Watchdog
from pysedna.testing import FakeClient
from tests.support.managers import RunManager
from tests.support.waiting import TIMEOUT, eventually
from workqueue.testing import FakeClock


class Outside:
    """A system that does not answer, and several ways to wait for it."""

    def __init__(self) -> None:
        self.asked, self.answer = threading.Event(), threading.Event()

    def call(self) -> None:
        self.asked.set()
        self.answer.wait()

    async def call_async(self) -> None:
        await asyncio.to_thread(self.call)

    def blocks(self, key: ObjectKey, context: Context) -> None:
        self.call()

    async def awaits(self, key: ObjectKey, context: Context) -> None:
        await self.call_async()

    @asynccontextmanager
    async def connect(self) -> AsyncIterator[None]:
        await self.call_async()
        yield

    async def enters(self, key: ObjectKey, context: Context) -> None:
        async with self.connect():
            pass

    async def blocks_the_loop(self, key: ObjectKey, context: Context) -> None:
        self.call()


@pytest.fixture
def outside(run: RunManager) -> Iterator[Outside]:
    """Answers at the end of the test, before the managers of `run` are stopped."""
    yield (system := Outside())
    system.answer.set()


@pytest.mark.parametrize("register", [Manager.controller, Manager.reconciler])
@pytest.mark.parametrize(
    "stack",
    [
        ["blocks", "call"],
        ["awaits", "call_async"],
        ["blocks_the_loop", "call"],
        ["enters", "__aenter__", "connect", "call_async"],
    ],
    ids=str,
)
def test_the_log_shows_where_a_reconcile_hangs(
    register: Callable[..., Any], stack: list[str], outside: Outside, run: RunManager, caplog: pytest.LogCaptureFixture
) -> None:
    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "one", "namespace": "ns"}}
    manager = Manager(FakeClient(config_map), name="m", http=None, clock=(clock := FakeClock()))
    register(manager, name="maps", kind=("v1", "ConfigMap"), reconcile=getattr(outside, stack[0]), workers=1)
    run(manager)
    assert outside.asked.wait(TIMEOUT)
    if stack[-1] == "call_async":  # when the loop runs another coroutine, the reconcile is suspended
        manager.runtime.loop().run(asyncio.sleep(0), Attempt(manager.client))
    clock.advance(60)
    eventually(lambda: "has not returned" in caplog.text)
    [message] = [each for each in caplog.messages if "has not returned" in each]
    assert message.startswith("maps ns/one: reconcile has not returned after 60 s, and 0 of 1 workers are free")
    assert re.findall(r", in (\w+)\n", message)[: len(stack)] == stack


@pytest.mark.parametrize(("timeout", "expected"), [(None, [60, 660, 1260]), (5, [60, 660, 1260]), (900, [900])])
def test_a_reconcile_is_reported_after_a_minute_or_its_timeout_and_then_every_ten_minutes(
    timeout: float | None, expected: list[int], caplog: pytest.LogCaptureFixture
) -> None:
    watchdog = Watchdog((clock := FakeClock()).now, timeout)
    watchdog.begin(attempt := Attempt(FakeClient()))
    for second in range(1, 3000):
        clock.advance(1)
        watchdog.report(workers=1)
        if second == 1400:
            watchdog.end(attempt)
    assert [
        int(seconds) for seconds in re.findall(r"not returned after (\d+) s,", "".join(caplog.messages))
    ] == expected
