"""Runs a manager beside a test."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Self

from informers import SharedInformer
from leaderelection import Config
from pysedna.controller import Controller, Manager
from pysedna.controller.driver import Driver
from tests.support.waiting import TIMEOUT, eventually

LONG_LEASE = Config(3600, 3000, 2)
"""For a test that needs a leader but is not about elections. A busy machine can miss the default renew deadline."""


class RunningManager:
    """Starts a manager on a thread. The end of a ``with`` block stops it.

    The manager's error is raised there, unless the test has already got it from `wait` or `stop`.
    """

    def __init__(self, manager: Manager) -> None:
        self.manager = manager
        self._stop = threading.Event()
        self._error: BaseException | None = None
        self._joined = False
        self._thread = threading.Thread(target=self._run, name=f"test-{manager.name}", daemon=True)
        self._thread.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        if not self._joined and (error := self.stop()) is not None:
            raise error

    def is_running(self) -> bool:
        return self._thread.is_alive()

    def request_stop(self) -> None:
        """Ask the manager to stop, without waiting."""
        self._stop.set()

    def wait(self, timeout: float = TIMEOUT) -> BaseException | None:
        """Wait up to `timeout` seconds for the manager to end, and return its error, if any."""
        self._thread.join(timeout)
        assert not self.is_running(), f"manager {self.manager.name} still runs after {timeout:g} s"
        self._joined = True
        return self._error

    def stop(self) -> BaseException | None:
        """Stop the manager, wait for it, and return its error, if any."""
        self.request_stop()
        return self.wait()

    def _run(self) -> None:
        try:
            self.manager.run(self._stop)
        except BaseException as error:  # noqa: BLE001 - passed on to the test
            self._error = error


type RunManager = Callable[[Manager], RunningManager]


@contextmanager
def stepping(manager: Manager, controller: Controller) -> Iterator[Callable[[], object]]:
    """Run a controller's caches but not its workers. Yields a function that reconciles the only object once."""

    def reconcile() -> object:
        controller.enqueue(*controller.cache.informer.lister.keys())
        key = controller.queue.get(TIMEOUT)
        try:
            return process(key)
        finally:
            controller.queue.done(key)

    manager.informers.start()
    (driver := Driver(controller)).wait_for_caches(TIMEOUT)
    with driver.stepping() as process:
        yield reconcile


def deliver_events(controller: Controller) -> None:
    """Wait until a controller's caches and handlers have seen all changes so far."""
    for cache in controller.caches:
        eventually(partial(_has_delivered_everything, cache.informer), "the handlers have seen all changes")


def _has_delivered_everything(informer: SharedInformer) -> bool:
    stored = {obj.key: obj.resource_version for source in informer._sources for obj in source.list().items}
    cached = {obj.key: obj.resource_version for obj in informer.lister.list()}
    return cached == stored and not any(handler.pending for handler in informer.status().handlers)
