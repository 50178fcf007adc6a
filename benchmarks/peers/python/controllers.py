"""Controllers of one manager that watch the same pods: how fast, and how late, they reconcile a stream of events."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import asdict

import meter
from meter import Stopwatch

from informers import Client, Event, ObjectKey
from pysedna.controller import Context, Manager

FIRST_EVENT = 20_000_001  # its resourceVersion
NAMESPACES = 20


class Reconciler:
    """Reads its pod from the cache and records when it saw which version. Each pod changes at most once."""

    def __init__(self, manager: Manager, pods: int, events: int) -> None:
        self._cache = manager.informers.informer("v1", "Pod").lister
        self._pods, self._events = pods, events
        self.seen: list[tuple[float, str]] = []
        self.listed, self.done = threading.Event(), threading.Event()

    def __call__(self, key: ObjectKey, context: Context) -> None:
        pod = self._cache.get(key)
        assert pod is not None
        version = pod.resource_version
        if self._pods:
            self._pods -= 1
            if not self._pods:
                self.listed.set()
            return
        self.seen.append((time.monotonic(), version))
        if len(self.seen) == self._events:
            self.done.set()


def in_namespace(number: int) -> Callable[[Event], bool]:
    """A predicate for the pods of one namespace."""
    namespace = f"team-{number:02}"
    return lambda event: event.object.namespace == namespace


def main() -> None:
    """With `--divide`, each of 20 controllers reconciles one namespace. `--rate` is that of the server."""
    told = meter.arguments(controllers=NAMESPACES, divide=0, rate=0)
    share = NAMESPACES if told.divide else 1
    with Client.from_url(told.server) as client:
        manager = Manager(client, name="bench")
        reconcilers = [Reconciler(manager, told.pods // share, told.events // share) for _ in range(told.controllers)]
        for number, reconciler in enumerate(reconcilers):
            predicates = [in_namespace(number)] if told.divide else []
            manager.controller(f"pods-{number}", ("v1", "Pod"), reconciler, predicates=predicates)
        stop = threading.Event()
        running = threading.Thread(target=manager.run, args=(stop,), name="manager", daemon=True)
        running.start()
        for reconciler in reconcilers:
            meter.wait(reconciler.listed, "the list")
        stopwatch, began = Stopwatch(), time.monotonic()
        meter.ask(told.server, "/bench/gate?open=true")
        for reconciler in reconcilers:
            meter.wait(reconciler.done, "the events")
        spent = stopwatch.stop(told.events)
        stop.set()
        running.join()
    seen = [seen for reconciler in reconcilers for seen in reconciler.seen] if told.rate else []
    delays = [at - began - (int(version) - FIRST_EVENT) / told.rate for at, version in seen]
    meter.say(asdict(spent) | {"delays": delays})


if __name__ == "__main__":
    main()
