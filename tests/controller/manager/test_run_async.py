"""`Manager.run_async` runs a manager on the event loop of a program, and stops it in the same order as `run`."""

import asyncio
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, nullcontext, suppress

import pytest

from leaderelection import Config
from pysedna.controller import LeaderElection, LeadershipLost, Manager, ManagerStopped, ShutdownTimeout
from pysedna.testing import FakeClient
from tests.support.waiting import TIMEOUT, eventually

CONFIG_MAP, LEASE = ("v1", "ConfigMap"), ("coordination.k8s.io/v1", "Lease")


def new_manager(**options):
    objects = [
        {"apiVersion": version, "kind": kind, "metadata": {"name": "a"}} for version, kind in (CONFIG_MAP, LEASE)
    ]
    election = LeaderElection("default/a", Config(lease_duration=600, renew_deadline=300, retry_period=0.02))
    return Manager(FakeClient(*objects), name="m", http=None, leader_election=election, **options)


def holder(manager):
    return manager.client.resource(LEASE).get("default/a")["spec"].get("holderIdentity")


async def start(manager, reconcile):
    """Start the manager, and return its task once `reconcile` has begun."""
    began = asyncio.Event()

    async def begin(key, context):
        began.set()
        await reconcile(key, context)

    manager.controller("maps", CONFIG_MAP, begin)
    running = asyncio.create_task(manager.run_async())
    await asyncio.wait_for(began.wait(), TIMEOUT)
    return running


async def forever(*_):
    await asyncio.Future()


@pytest.mark.parametrize("crashes", [False, True], ids=["the call is cancelled", "the program crashes"])
def test_cleanups_run_undisturbed_on_the_callers_loop_before_the_lease_is_released(crashes, caplog):
    manager, seen, loops = new_manager(), [], set()

    @asynccontextmanager
    async def pool(manager):
        loops.add(asyncio.get_running_loop())
        yield
        seen.append("the lifespan closes")

    async def work(_, context):
        loops.add(asyncio.get_running_loop())
        try:
            await forever()
        finally:
            while not context.stop.is_set():
                await asyncio.sleep(0.01)
            await asyncio.sleep(0.6)  # longer than the interval at which the manager cancels coroutines
            seen.append(f"a cleanup ends, and the lease is {'held' if holder(manager) else 'free'}")

    async def main():
        loops.add(asyncio.get_running_loop())
        task_began = asyncio.Event()

        async def task(obj, context):
            task_began.set()
            await work(obj, context)

        manager.lifespan(pool)
        manager.task(CONFIG_MAP, task)
        running = await start(manager, work)
        await task_began.wait()
        if crashes:
            raise ZeroDivisionError
        running.cancel()
        await asyncio.sleep(0)
        running.cancel()
        await asyncio.wait([running])
        assert running.cancelled()
        assert asyncio.all_tasks() == {asyncio.current_task()}

    with pytest.raises(ZeroDivisionError) if crashes else nullcontext():
        asyncio.run(main())
    assert seen == ["a cleanup ends, and the lease is held"] * 2 + ["the lifespan closes"]
    assert (len(loops), holder(manager)) == (1, "")
    assert not [record for record in caplog.records if record.levelname == "ERROR"]


def test_the_program_keeps_its_thread_pool_and_its_signals():
    async def main():
        handlers = [*map(signal.getsignal, (signal.SIGINT, signal.SIGTERM))]
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(thread_name_prefix="program"))
        threads = asyncio.Queue()

        async def reconcile(key, context):
            names = []
            maps = context.async_client.resource(CONFIG_MAP)
            await maps.wait_until(key, lambda obj: names.append(threading.current_thread().name) or True)
            threads.put_nowait([*names, await asyncio.to_thread(lambda: threading.current_thread().name)])

        await start(new_manager(), reconcile)
        assert [name.partition("_")[0] for name in await threads.get()] == ["m-request", "program"]
        assert [*map(signal.getsignal, (signal.SIGINT, signal.SIGTERM))] == handlers

    asyncio.run(main())


def test_a_lost_lease_reaches_the_caller():
    async def main():
        manager = new_manager()
        running = await start(manager, forever)
        manager.client.resource(LEASE).patch("default/a", {"spec": {"holderIdentity": "another"}})
        with pytest.raises(LeadershipLost, match="another leads now"):
            await running

    asyncio.run(main())


def test_a_cleanup_that_hangs_keeps_the_lease_and_is_reported_to_the_caller():
    async def main():
        manager, may_end = new_manager(graceful_timeout=0.1), asyncio.Event()

        async def reconcile(key, context):
            while not may_end.is_set():
                with suppress(asyncio.CancelledError):
                    await may_end.wait()

        running = await start(manager, reconcile)
        running.cancel()
        with pytest.raises(ShutdownTimeout):
            await running
        assert holder(manager)
        may_end.set()

    asyncio.run(main())


def test_a_cleanup_that_hangs_does_not_keep_a_crashed_program_alive():
    async def reconcile(key, context):
        try:
            await forever()
        finally:
            await forever()

    async def main():
        await start(new_manager(graceful_timeout=0.1), reconcile)
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        asyncio.run(main())


def test_a_reconcile_does_not_begin_if_the_lease_was_lost_while_the_loop_was_blocked():
    manager, keys = new_manager(), asyncio.Queue()

    async def reconcile(key, context):
        keys.put_nowait(key)

    async def main():
        controller = manager.controller("maps", CONFIG_MAP, reconcile, workers=1)
        running = asyncio.create_task(manager.run_async())
        await keys.get()
        await asyncio.to_thread(eventually, lambda: not controller.status().active)
        controller.enqueue("default/late")  # from here on, the loop is blocked
        eventually(lambda: controller.status().active)
        manager.client.resource(LEASE).patch("default/a", {"spec": {"holderIdentity": "another"}})
        eventually(lambda: not manager.is_leader())
        with pytest.raises(LeadershipLost):
            await running
        assert keys.empty()

    asyncio.run(main())


def test_a_manager_runs_only_once():
    async def main():
        manager = new_manager()
        running = await start(manager, forever)
        with pytest.raises(ManagerStopped, match="has already been run"):
            await manager.run_async()
        assert not running.done()

    asyncio.run(main())
