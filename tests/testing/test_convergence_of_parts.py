"""`assert_converges` checks a controller from parts with the controller's own handlers, queues and worker."""

import asyncio
import logging
import re
import threading
from contextlib import nullcontext, suppress
from pathlib import Path

import pytest

from informers import ConflictError, SharedInformerFactory, Timeout
from informers.record import EventBroadcaster
from pysedna.controller import owner_reference
from pysedna.testing import ConvergenceWarning, Parts, assert_converges
from tests.testing.parts_bugs import BUGS, PORTS
from workqueue import AsyncWorkQueue, ShutDown, WorkQueue

MAP = ("v1", "ConfigMap")
EXAMPLE = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"color": "red"}}
MISSED = ("argoproj/argo-rollouts#726", "argoproj/argo-rollouts#4786")

log = logging.getLogger(__name__)


class Labels:
    """Copies a ConfigMap's color into a label."""

    def __init__(self, client, factory, queue):
        self.client, self.api, self.queue = client, client.resource(MAP), queue
        self.informer = factory.informer(MAP)
        self.informer.add_event_handler(on_event=self.on_event)

    def on_event(self, event):
        self.queue.add(event.object.key)

    def sync(self, key):
        if (found := self.informer.lister.get(key)) is not None and found.labels != found["data"]:
            self.write(found, found["data"])

    def write(self, found, labels):
        draft = found.to_dict()
        draft["metadata"]["labels"] = dict(labels)
        return self.api.replace(draft)

    def handle(self, key):
        try:
            self.sync(key)
        except Exception:
            log.exception("cannot sync %s", key)
            self.failed(key)
        else:
            self.queue.forget(key)

    def failed(self, key):
        self.queue.add_rate_limited(key)

    def process_next(self):
        with self.queue.processing() as key:
            self.handle(key)

    def workers(self):
        return self.process_next


def check(controller, example=EXAMPLE, **options):
    return assert_converges(Parts(lambda *parts: controller(*parts).workers(), MAP), example, **options)


class GivesUp(Labels):
    """Ignores changes of the metadata, so only a retry can repair a conflict. It rejects some colors."""

    retries = 15

    def on_event(self, event):
        if not (event.old and event.new) or (event.old.uid, event.old["data"]) != (event.new.uid, event.new["data"]):
            super().on_event(event)

    def write(self, found, labels):
        if labels["color"] != "red":
            raise RuntimeError("unknown color")
        return super().write(found, labels)

    def failed(self, key):
        if self.queue.num_requeues(key) < self.retries:
            return super().failed(key)
        return self.queue.forget(key)


class GivesUpBeforeItsCacheCatchesUp(Labels):
    """Also keeps a Secret. The Secret's arrival in the cache queues no key, so only a retry gets past AlreadyExists."""

    def __init__(self, client, factory, queue):
        super().__init__(client, factory, queue)
        self.secrets = factory.informer("v1", "Secret")
        self.secrets.add_event_handler(on_event=lambda event: event.new or self.on_event(event))

    def sync(self, key):
        if (found := self.informer.lister.get(key)) is None or found.deletion_timestamp:
            return
        if key not in self.secrets.lister:
            metadata = {"namespace": key.namespace, "name": key.name, "ownerReferences": [owner_reference(found)]}
            self.client.resource("v1", "Secret").create({"metadata": metadata})
        super().sync(key)

    def failed(self, key):
        if self.queue.num_requeues(key) < 3:
            return super().failed(key)
        return self.queue.forget(key)


class PassesItsErrorOn(Labels):
    """Calls the queue when no exception is being handled, as a port from Go does."""

    def handle(self, key):
        error = None
        try:
            self.sync(key)
        except Exception as raised:  # noqa: BLE001
            error = raised
        if error is not None and self.queue.num_requeues(key) < 5:
            self.queue.add_rate_limited(key)
        else:
            self.queue.forget(key)

    def write(self, found, labels):
        return super().write(found, labels if labels["color"] == "red" else {"color": "no label value"})


class Loops(Labels):
    def workers(self):
        def work():
            with suppress(ShutDown):
                while True:
                    for key in self.queue.get_batch(10, timeout=5):
                        self.handle(key)
                        self.queue.done(key)

        return work


class Waits(Labels):
    def __init__(self, client, factory, queue):
        super().__init__(client, factory, queue)
        factory.wait_for_sync()

    def write(self, found, labels):
        written = super().write(found, labels)
        try:
            self.informer.wait_for(written)
        except Timeout:
            pytest.fail("a lagging cache must catch up while the worker waits for it")


class HasTwoQueues(Labels):
    """Writes a minute after each change, and has a filtered factory and events of its own."""

    def __init__(self, client, factory, queue):
        super().__init__(client, SharedInformerFactory(client, namespace="default"), WorkQueue("later"))
        self.first, self.events = queue, EventBroadcaster(client)
        self.events.start()

    def on_event(self, event):
        self.first.add(event.object.key)

    def write(self, found, labels):
        self.events.recorder("labels").event(super().write(found, labels), "Normal", "Labelled", "it has its label")

    def postpone(self):
        with self.first.processing() as key:
            self.queue.add_after(key, 60)

    def workers(self):
        return {self.first: self.postpone, self.queue: self.process_next}


class IsAsync(Labels):
    async def process_next(self):
        async with self.queue.processing() as key:
            await asyncio.to_thread(self.handle, key)


class HasAnAsyncQueue(IsAsync):
    def __init__(self, client, factory, queue):
        super().__init__(client, factory, AsyncWorkQueue())

    def workers(self):
        return {self.queue: self.process_next}


CORRECT = [Labels, GivesUp, PassesItsErrorOn, Loops, Waits, HasTwoQueues, IsAsync, HasAnAsyncQueue]


@pytest.mark.parametrize("controller", CORRECT)
def test_a_correct_controller_passes_with_faults_at_its_writes(controller):
    threads = {*threading.enumerate()}
    assert {"crash", "rejected", "conflict", "lag", "relist", "recreate"} <= check(controller).faults.keys()
    assert {*threading.enumerate()} <= threads


def test_a_worker_may_use_up_its_retries_while_a_cache_lags():
    assert check(GivesUpBeforeItsCacheCatchesUp).faults["lag"]


@pytest.mark.parametrize("controller", [Labels, Loops, HasTwoQueues, IsAsync])
def test_a_missing_retry_is_reported_with_the_fate_of_the_key_and_can_be_replayed(controller):
    class DoesNotRetry(controller):
        def failed(self, key):
            pass

    with pytest.raises(AssertionError, match="the key is not queued again after ServiceUnavailableError") as failure:
        check(DoesNotRetry)
    assert not re.search("Manager|manager|requeue_after|TerminalError|setup", str(failure.value))
    with pytest.raises(AssertionError, match="the server rejects write 1"):
        check(DoesNotRetry, replay=re.search('replay="(.*?)"', str(failure.value))[1])


class IgnoresUpdates(Labels):
    def on_event(self, event):
        if event.old is None:
            super().on_event(event)


class DoesNotForget(Labels):
    def handle(self, key):
        try:
            self.sync(key)
        except Exception:  # noqa: BLE001
            self.failed(key)


class IsNeverDone(Labels):
    def process_next(self):
        self.handle(self.queue.get())


class Dies(Labels):
    def handle(self, key):
        self.sync(key)


class HasATypo(GivesUp):
    def write(self, found, labels):
        return self.api.replace(found["metadata"]["colour"])


class PassesATypoOn(PassesItsErrorOn):
    def sync(self, key):
        super().sync(key)
        return self.informer.lister.get(key).name  # fails after a deletion


class ForgetsATypoAfterItsHandler(PassesATypoOn):
    def handle(self, key):
        try:
            self.sync(key)
        except Exception:  # noqa: BLE001
            if self.queue.num_requeues(key) < 5:
                return self.queue.add_rate_limited(key)
        return self.queue.forget(key)


class RetriesFromTheCache(Labels):
    def sync(self, key):
        while True:
            with suppress(ConflictError):
                return super().sync(key)


class HasNoHandler(Labels):
    def on_event(self, event):
        pass


@pytest.mark.parametrize(
    ("controller", "report"),
    [
        (IgnoresUpdates, "no handler queues a key for the update event of ConfigMap/default/a"),
        (DoesNotForget, "has to call forget after a success"),
        (IsNeverDone, "has not called done for the key default/a"),
        (Dies, "the worker dies, because it does not catch ServiceUnavailableError"),
        (HasATypo, "keeps failing for default/a with KeyError"),
        (PassesATypoOn, "keeps failing for default/a with AttributeError"),
        (ForgetsATypoAfterItsHandler, "keeps failing for default/a with AttributeError"),
        (RetriesFromTheCache, "one reconcile keeps writing"),
        (HasNoHandler, "not checked, because no handler has ever queued a key"),
    ],
)
def test_a_mistake_is_reported_in_the_terms_of_the_parts(controller, report):
    with pytest.raises(AssertionError, match=report):
        check(controller)


def test_a_handler_that_runs_while_the_worker_waits_is_not_blamed():
    class WaitsAndDoesNotForget(Waits, DoesNotForget):
        pass

    with pytest.raises(AssertionError, match="has to call forget") as failure:
        check(WaitsAndDoesNotForget)
    assert "no handler" not in str(failure.value)


def test_a_report_about_the_history_shows_both_runs():
    with pytest.raises(AssertionError, match=r"If this spec is created at once\n.*\n  the worker takes the key"):
        check(IgnoresUpdates)


def test_a_pool_of_workers_is_rejected():
    class HasAPool(IsAsync):
        async def process_next(self):
            async with asyncio.TaskGroup() as group:
                for _ in range(3):
                    group.create_task(super().process_next())

    with pytest.raises(ValueError, match="one worker for each queue"):
        check(HasAPool)


def test_an_async_test_can_check_an_async_worker():
    async def test():
        check(IsAsync, replay="life crash:1:1")

    asyncio.run(test())


def test_faults_can_be_combined():
    assert check(Labels, combinations=10).runs > check(Labels).runs


def test_a_worker_that_never_gets_a_key_causes_a_warning():
    class HasAnIdleQueue(Labels):
        def workers(self):
            return {self.queue: self.process_next, WorkQueue("idle"): print}

    with pytest.warns(ConvergenceWarning, match=r"worker 2 \(idle\) never got a key"):
        check(HasAnIdleQueue)


@pytest.mark.parametrize(
    ("build", "message"),
    [
        (lambda c, f, q: Labels(c, f, WorkQueue()).process_next, "a queue that has no worker"),
        (lambda c, f, q: Labels(c, f, q), "build must return the worker"),
        (lambda c, f, q: (Labels(c, f, q), lambda: None)[1], "must take a key from its queue"),
        (lambda c, f, q: f.start(), "must not start a SharedInformerFactory"),
        (lambda c, f, q: threading.Thread(target=print).start(), "must not start a Thread"),
        (lambda c, f, q: (f.informer("example.com/v1", "App"), print)[1], "Pass custom kinds to the check in kinds="),
        (lambda c, f, q: {AsyncWorkQueue(): print}, "must be an async def function"),
    ],
)
def test_a_build_that_cannot_be_checked_is_rejected(build, message):
    with pytest.raises(ValueError, match=message):
        assert_converges(Parts(build, MAP), EXAMPLE)


def test_the_options_of_a_manager_are_rejected():
    with pytest.raises(ValueError, match="no effect with Parts"):
        check(Labels, lifespans={print: None})


@pytest.mark.slow
@pytest.mark.parametrize("port", PORTS, ids=lambda port: port.name)
def test_a_controller_of_kubernetes_passes(port):
    assert assert_converges(Parts(port.build, port.kind), port.example, objects=port.objects).faults


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.source)
def test_a_bug_from_a_public_fix_is_found_unless_it_is_known_to_be_missed(bug):
    with nullcontext() if bug.source in MISSED else pytest.raises(AssertionError):
        assert_converges(Parts(bug.build, bug.port.kind), bug.port.example, objects=bug.port.objects)


def test_the_docs_state_the_right_number_of_found_bugs():
    page = (Path(__file__).parents[2] / "docs/internals/benchmarks.md").read_text()
    assert re.findall(r"\| bugs found \|.*\| (\d+) of (\d+) ", page) == [(str(len(BUGS) - len(MISSED)), str(len(BUGS)))]
