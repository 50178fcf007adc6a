"""`PartsProcess`: the simulated process of a controller from parts."""

import asyncio
import inspect
import threading
from collections.abc import Callable, Hashable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import cached_property
from typing import Any, cast
from unittest import mock

from informers import Client, Event, ObjectKey, SharedInformer, SharedInformerFactory, kind_of
from informers.record import EventBroadcaster
from informers.rest import Backend
from pysedna.testing.convergence.connection import Connection
from pysedna.testing.convergence.parts import Parts
from pysedna.testing.convergence.process import Process
from pysedna.testing.convergence.worker import Queue, Worker
from workqueue import AsyncWorkQueue, Clock, WorkQueue
from workqueue.testing import FakeClock


class PartsProcess(Process[Worker]):
    """A process in which `Parts.build` has run, and whose caches are synced.

    :param line: adds a line to the report
    :raises ValueError: the check cannot run what `build` has built
    """

    def __init__(self, parts: Parts, connection: Connection, clock: Clock, line: Callable[[str], None]) -> None:
        super().__init__(connection)
        self._parts, self._clock, self._line = parts, clock, line
        self._informers: list[SharedInformer] = []
        self._observed: set[SharedInformer] = set()
        self._build(WorkQueue)
        if inspect.iscoroutinefunction(self.controllers[0].function):  # an async worker needs another queue
            self._build(AsyncWorkQueue)
        self._check_workers()
        self._deliver()
        for informer in self._informers:
            if not informer.has_synced():
                raise ValueError(f"Parts: {informer.status().last_error}. Pass custom kinds to the check in kinds=")

    def _build(self, new_queue: Callable[[], Queue]) -> None:
        self.controllers, self._informers = [], []
        client = Client(cast(Backend, self.connection), compress=False)
        with ExitStack() as stack:
            stack.enter_context(_adopting(WorkQueue, self._clock, self._adopt_queue))
            stack.enter_context(_adopting(AsyncWorkQueue, self._clock, self._adopt_queue))
            stack.enter_context(
                _adopting(SharedInformer, FakeClock(), self._adopt_informer)
            )  # this clock never advances
            stack.enter_context(_replacing(EventBroadcaster, "start", lambda broadcaster: None))
            for runs_threads in threading.Thread, SharedInformer, SharedInformerFactory:
                stack.enter_context(_replacing(runs_threads, "start", _reject_thread))
            self._factory, queue = SharedInformerFactory(client, clock=FakeClock()), new_queue()
            self._factory.step()
            built = self._parts.build(client, self._factory, queue)
        workers = {id(each.queue): each for each in self.controllers}
        for of_worker, function in built.items() if isinstance(built, Mapping) else [(queue, built)]:
            if id(of_worker) not in workers or not callable(function):
                raise ValueError(
                    "Parts: build must return the worker, which is a function, or a dict from queues to their workers. "
                    f"It has to create the queues itself, apart from the queue that it gets. It has returned {built!r}"
                )
            workers[id(of_worker)].function = function

    def _adopt_queue(self, queue: Queue) -> None:
        kind = None if self._parts.kind is None else kind_of(self._parts.kind)
        self.controllers.append(Worker(queue, kind, self.connection, self._run, self._line))

    def _adopt_informer(self, informer: SharedInformer) -> None:
        informer.is_stepped = True
        self._informers.append(informer)

    def _check_workers(self) -> None:
        """Name the workers for the report, and check that each fits its queue."""
        workers = [each for each in self.controllers if each.function is not None]
        for number, worker in enumerate(workers, start=1):
            if len(workers) > 1:
                worker.name = f"worker {number}" + (f" ({worker.queue.name})" if worker.queue.name else "")
            if inspect.iscoroutinefunction(worker.function) != isinstance(worker.queue, AsyncWorkQueue):
                raise ValueError(
                    f"Parts: {worker.name} must be an async def function if its queue is an AsyncWorkQueue"
                )

    def _run(self, function: Callable[[], Any]) -> None:
        if inspect.iscoroutinefunction(function):
            self._run_async(function())
        elif inspect.iscoroutine(result := function()):
            result.close()
            raise TypeError("an async worker must be an async def function or a partial of one, and no lambda")

    @cached_property
    def _run_async(self) -> Callable[[Any], object]:
        """A function that runs a coroutine and returns its result.

        The calling test may already run an event loop, so the coroutine runs on another thread.
        """
        thread, runner = self._stack.enter_context(ThreadPoolExecutor(1, "worker")), asyncio.Runner()
        self._stack.callback(lambda: thread.submit(runner.close).result())
        return lambda coroutine: thread.submit(runner.run, coroutine).result()

    def cached_kinds(self) -> set[str]:
        """See `Process`."""
        return self.connection.cache_names()

    def is_cached(self, kind: tuple[str, str], key: ObjectKey) -> bool:
        """Return whether an informer has an object."""
        cached = (obj for informer in self._observed if not informer.is_stopped() for obj in informer.lister.list())
        return any((obj.api_version, obj.kind, obj.key) == (*kind, key) for obj in cached)

    def check_at_rest(self) -> None:
        """See `Process`."""
        for worker in self.controllers:
            worker.check_forgotten()

    def _deliver(self) -> None:
        for informer in dict.fromkeys([*self._informers, *self._factory.informers()]):
            if informer.is_stopped():
                continue
            if informer not in self._observed:
                self._observe_steps(informer)
            self.connection.reader = informer
            informer.step()

    def _observe_steps(self, informer: SharedInformer) -> None:
        """Report the events of each step that queues no key. The worker's own waits take steps too."""

        def observed_step() -> None:
            adds = sum(worker.adds for worker in self.controllers)
            SharedInformer.step(informer)
            if adds == sum(worker.adds for worker in self.controllers):
                for event in events:
                    obj = event.object
                    self._line(f"no handler queues a key for the {event.type.value} event of {obj.kind}/{obj.key}")
            events.clear()

        events: list[Event] = []
        informer.add_event_handler(on_event=events.append)
        vars(informer)["step"] = observed_step
        self._observed.add(informer)

    def _take(self, controller: Worker) -> Hashable:
        return controller.take()

    def _process(self, controller: Worker, key: Hashable) -> Exception | None:
        return controller.process(key)


def _reject_thread(started: object) -> None:
    raise ValueError(f"Parts: build must not start a {type(started).__name__}, because the check runs all parts itself")


@contextmanager
def _replacing(cls: type, name: str, replacement: Callable[..., None]) -> Iterator[None]:
    """Replace a method for the current thread."""
    original, thread = getattr(cls, name), threading.current_thread()

    def method(*arguments: Any, **options: Any) -> None:
        (replacement if threading.current_thread() is thread else original)(*arguments, **options)

    with mock.patch.object(cls, name, method):
        yield


def _adopting(cls: type[Any], clock: Clock, adopt: Callable[[Any], None]) -> AbstractContextManager[None]:
    """Give `clock` to each instance of `cls` that the current thread creates, and pass the instance to `adopt`."""
    original = cls.__init__

    def initialize(instance: object, *arguments: Any, **options: Any) -> None:
        original(instance, *arguments, **options | {"clock": clock})
        adopt(instance)

    return _replacing(cls, "__init__", initialize)
