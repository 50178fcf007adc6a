"""A request that began during a leader's term is not repeated after the term. The elector has a fake clock."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from informers import ConflictError, RequestTimeout, TooManyRequestsError, retry_on_conflict
from informers.transport.transport import Transport
from leaderelection import Config, LeaderElector, MemoryLock, lead
from tests.informers.transport.conftest import discovering
from tests.support.waiting import TIMEOUT, eventually
from workqueue.testing import FakeClock

CONFIG = Config(3, 2, 1)  # the rule does not depend on the default durations


def overloaded(seconds, before_answer=lambda: None):
    def handle(connection, request):
        before_answer()
        connection.answer(b"", 429, headers=f"Retry-After: {seconds}\r\n")

    return handle


def write(client):
    client.resource("v1", "Pod").patch("default/a", {"spec": {}}, timeout=3600)


def run_as_leader(function, clock):
    """Call `function` on a thread that the worker has started, and return the exception of the function."""

    def work(leadership):
        with ThreadPoolExecutor(1) as pool:
            errors.append(pool.submit(function).exception())

    errors = []
    LeaderElector(MemoryLock(), "a", CONFIG, on_started_leading=work, clock=clock).run(threading.Event())
    return errors[0]


@pytest.mark.parametrize("discovery", [True, False], ids=["the write is rejected", "its discovery is rejected"])
def test_a_request_is_not_repeated_after_the_lease_is_lost(serve, connect, traces, discovery):
    clock = FakeClock()
    client = connect(serve(overloaded(600, lambda: clock.advance(2)), discovery=discovery))
    assert isinstance(run_as_leader(lambda: write(client), clock), TooManyRequestsError)
    assert [trace.method for trace in traces if trace.status == 429] == ["PATCH" if discovery else "GET"]


def test_a_write_is_not_sent_if_the_term_ends_during_a_slow_discovery(serve, connect):
    def slowly(connection, request):
        clock.advance(2)
        discovering(overloaded(0))(connection, request)

    clock = FakeClock()
    client = connect(server := serve(slowly, discovery=False))
    assert isinstance(run_as_leader(lambda: write(client), clock), RequestTimeout)
    assert len(server.asked) == 1


def test_a_write_is_not_sent_if_the_term_ends_while_the_rate_limit_holds_it_back(serve, connect, monkeypatch):
    def pause(transport, *arguments):
        clock.advance(2)
        real_pause(transport, *arguments)

    clock, real_pause = FakeClock(), Transport._pause
    monkeypatch.setattr(Transport, "_pause", pause)
    client = connect(server := serve(overloaded(0)), qps=0.001, burst=1)  # discovery uses up the burst
    error = run_as_leader(lambda: write(client), clock)
    assert isinstance(error, RequestTimeout)
    assert (error.maybe_applied, len(server.asked)) == (False, 1)


def test_a_request_is_repeated_during_a_term_and_without_one(serve, connect, traces):
    client = connect(serve(overloaded(0)))
    run_as_leader(lambda: write(client), FakeClock())
    with pytest.raises(TooManyRequestsError):
        write(client)
    assert [trace.attempt for trace in traces if trace.status == 429] == [*range(1, 11)] * 2


def test_a_thread_that_outlives_a_cancelled_coroutine_repeats_nothing_after_the_release(serve, connect, traces):
    client = connect(serve(overloaded(600)))

    async def main():
        async def work(leadership):
            writes.append(pool.submit(write, client))
            await asyncio.wrap_future(writes[0])

        leading = asyncio.create_task(lead(MemoryLock(), "a", work, CONFIG, clock=FakeClock()))
        await asyncio.to_thread(eventually, lambda: any(trace.status == 429 for trace in traces))
        leading.cancel()
        with suppress(asyncio.CancelledError):
            await leading

    with ThreadPoolExecutor(1) as pool:
        writes = []
        asyncio.run(main())
        assert isinstance(writes[0].exception(TIMEOUT), TooManyRequestsError)
    assert sum(trace.status == 429 for trace in traces) == 1


@pytest.mark.parametrize("is_async", [False, True])
def test_a_conflict_is_not_retried_after_the_term(is_async):
    clock, calls = FakeClock(), []

    def conflict():
        calls.append(clock.advance(2))
        raise ConflictError("changed")

    async def conflict_async():
        conflict()

    def retry():
        return asyncio.run(retry_on_conflict(conflict_async)) if is_async else retry_on_conflict(conflict)

    assert isinstance(run_as_leader(retry, clock), ConflictError)
    assert len(calls) == 1
