"""Informers without work queues: what their caches cost while they fill, and afterwards."""

from __future__ import annotations

import meter
from meter import Counter, Meter

from informers import Client, Object, SharedInformer, SharedInformerFactory, field_index

NODES = 250


class Nowhere:
    """A queue that keeps nothing."""

    def add(self, item: object) -> None:
        """Drop the item."""


def count(informer: SharedInformer, adds: int, updates: int) -> Counter:
    """Add a handler that waits for these events."""
    counter = Counter(Nowhere(), adds, updates)
    informer.add_event_handler(
        on_add=lambda pod, is_initial: counter.added(pod.key), on_update=lambda old, new: counter.updated(new.key)
    )
    return counter


def stored_size(pod: Object) -> int:
    """The length of the JSON in the form in which it is cached."""
    return len(pod._data)


def main() -> None:
    """With `--selectors`, that many informers select one node each. Otherwise one informer has all pods."""
    told = meter.arguments(selectors=0, compress=1)
    selectors = [f"spec.nodeName=node-{number:03}" for number in range(told.selectors)] or [None]
    share = NODES if told.selectors else 1
    pods, events = told.pods // share, told.events // share
    measured = Meter(told.server, pods * len(selectors), events * len(selectors))
    with Client.from_url(told.server, compress=bool(told.compress)) as client:
        factory = SharedInformerFactory(client)
        indexers = {"node": field_index("spec.nodeName")}
        informers = [
            factory.informer("v1", "Pod", field_selector=selector, indexers=indexers) for selector in selectors
        ]
        counters = [count(informer, pods, events) for informer in informers]
        before = meter.resident_memory()
        measured.begin()
        with factory:
            for counter in counters:
                counter.wait_listed()
            measured.listed()
            for counter in counters:
                counter.wait_done()
            measured.done()
            rest = meter.resident_memory()
    stored = sum(stored_size(pod) for informer in informers for pod in informer.lister.list())
    measured.report(before=before, rest=rest, stored=stored)


if __name__ == "__main__":
    main()
