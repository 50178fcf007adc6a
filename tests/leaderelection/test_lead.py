"""`lead` runs a coroutine only while the process leads, and releases the lock only after the coroutine's cleanup."""

import asyncio
import contextvars
import threading
from contextlib import suppress
from dataclasses import replace

import pytest

from leaderelection import Config, WorkerFailed, WorkerStuck, lead
from tests.support.waiting import TIMEOUT, eventually

CONFIG = Config(lease_duration=600, renew_deadline=300, retry_period=0.02)


class Job:
    """A job whose cleanup lasts until `may_end` is set."""

    def __init__(self):
        self.terms, self.cleans_up, self.may_end = asyncio.Queue(), asyncio.Event(), asyncio.Event()
        self.cleanups = 0

    async def run(self, leadership):
        self.terms.put_nowait(leadership)
        try:
            await asyncio.Future()
        finally:
            self.cleans_up.set()
            await self.may_end.wait()
            self.cleanups += 1


async def renewals(lock):
    lock.calls.clear()
    await asyncio.to_thread(eventually, lambda: lock.calls.count("update") >= 3)


def test_the_lock_is_renewed_during_the_cleanup_even_after_a_second_cancellation(lock):
    async def main():
        job = Job()
        leading = asyncio.create_task(lead(lock, "a", job.run, CONFIG))
        await job.terms.get()
        leading.cancel()
        await job.cleans_up.wait()
        leading.cancel()
        await renewals(lock)
        assert (lock.record.holder, leading.done()) == ("a", False)
        job.may_end.set()
        await asyncio.wait([leading])
        assert (lock.record.holder, job.cleanups, leading.cancelled()) == ("", 1, True)

    asyncio.run(main())


def test_a_lost_lease_cancels_the_coroutine_and_the_process_competes_again(lock):
    async def main():
        job = Job()
        job.may_end.set()
        leading = asyncio.create_task(lead(lock, "a", job.run, CONFIG))
        first = await job.terms.get()
        lock.write(replace(lock.record, holder="b"))
        await job.cleans_up.wait()
        assert first.lost
        lock.write(replace(lock.record, holder=""))
        assert (await job.terms.get()).number > first.number
        assert (job.cleanups, leading.done()) == (1, False)

    asyncio.run(main())


def test_a_crash_of_the_program_does_not_interrupt_the_cleanup(lock):
    started, holders = asyncio.Event(), []

    async def work(leadership):
        started.set()
        try:
            await asyncio.Future()
        finally:
            await asyncio.to_thread(leadership.stop.wait)
            await renewals(lock)
            holders.append(lock.record.holder)

    async def main():
        leading = asyncio.create_task(lead(lock, "a", work, CONFIG))
        await started.wait()
        raise LookupError(leading)

    with pytest.raises(LookupError):
        asyncio.run(main())
    assert (holders, lock.record.holder) == (["a"], "")


def test_a_coroutine_that_returns_ends_the_election_and_has_the_context_of_the_caller(lock):
    request, seen = contextvars.ContextVar("request"), []

    async def work(leadership):
        seen.append(request.get())

    async def main():
        request.set("ours")
        await lead(lock, "a", work, CONFIG)

    asyncio.run(main())
    assert (seen, lock.record.holder) == (["ours"], "")


def test_a_failure_of_the_coroutine_releases_the_lock_and_is_raised(lock):
    async def work(leadership):
        raise LookupError("broken")

    with pytest.raises(WorkerFailed, match="broken"):
        asyncio.run(lead(lock, "a", work, CONFIG))
    assert lock.record.holder == ""


def test_a_cleanup_that_hangs_keeps_the_lock_and_is_reported(lock):
    async def main():
        job = Job()
        leading = asyncio.create_task(lead(lock, "a", job.run, CONFIG, worker_timeout=0))
        await job.terms.get()
        leading.cancel()
        with pytest.raises(WorkerStuck):
            await leading
        assert lock.record.holder == "a"
        await job.cleans_up.wait()

    asyncio.run(main())


def test_no_thread_of_the_election_keeps_the_process_alive(lock):
    before = set(threading.enumerate())

    async def work(leadership):
        assert {thread.daemon for thread in set(threading.enumerate()) - before} == {True}

    asyncio.run(lead(lock, "a", work, CONFIG))


def test_a_busy_coroutine_is_cancelled_before_it_can_see_the_stop_event(lock):
    started, cleanups = asyncio.Event(), []

    async def work(leadership):
        started.set()
        try:
            while not leadership.stop.wait(0.05):
                await asyncio.sleep(0)
        finally:
            cleanups.append(await renewals(lock))

    async def main():
        leading = asyncio.create_task(lead(lock, "a", work, CONFIG))
        await started.wait()
        leading.cancel()
        await asyncio.wait([leading])

    asyncio.run(main())
    assert len(cleanups) == 1


def test_a_cancellation_of_something_else_is_a_failure(lock):
    async def work(leadership):
        (other := asyncio.Future()).cancel()
        await other

    with pytest.raises(WorkerFailed, match="something that was cancelled"):
        asyncio.run(lead(lock, "a", work, CONFIG))


def test_a_guard_inside_a_task_group_does_not_make_a_lost_lease_a_failure(lock):
    terms = []

    async def work(leadership):
        terms.append(leadership)
        if len(terms) == 1:
            lock.write(replace(lock.record, holder="b"))
            leadership.stop.wait()
            lock.write(replace(lock.record, holder=""))
            async with asyncio.TaskGroup():
                leadership.guard()

    asyncio.run(lead(lock, "a", work, CONFIG))
    assert len(terms) == 2


SHORT_MARGIN = Config(lease_duration=301, renew_deadline=300.9, retry_period=0.02)


def test_after_a_loss_a_coroutine_that_swallows_cancellations_is_cancelled_again(lock, caplog):
    async def main():
        started, ended = asyncio.Event(), asyncio.Event()

        async def work(leadership):
            started.set()
            for _ in range(3):
                with suppress(asyncio.CancelledError):
                    await asyncio.Future()
            ended.set()

        leading = asyncio.create_task(lead(lock, "a", work, SHORT_MARGIN))
        await started.wait()
        lock.write(replace(lock.record, holder="b"))
        await asyncio.wait_for(ended.wait(), TIMEOUT)
        leading.cancel()
        await asyncio.wait([leading])

    asyncio.run(main())
    assert caplog.text.count("cancelling it again") == 2


def test_a_cleanup_that_outlasts_the_margin_is_not_disturbed_while_the_lease_is_held(lock):
    async def main():
        job = Job()
        leading = asyncio.create_task(lead(lock, "a", job.run, SHORT_MARGIN))
        await job.terms.get()
        leading.cancel()
        await job.cleans_up.wait()
        lock.calls.clear()
        await asyncio.to_thread(eventually, lambda: lock.calls.count("update") >= 40)  # several margins
        job.may_end.set()
        await asyncio.wait([leading])
        assert job.cleanups == 1

    asyncio.run(main())
