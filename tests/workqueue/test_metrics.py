"""client-go's seven metrics."""

import asyncio
import gc
import subprocess
import sys

import pytest
from prometheus_client import CollectorRegistry, Gauge, generate_latest

from workqueue import AsyncWorkQueue, WorkQueue
from workqueue.metrics import PrometheusQueueMetrics
from workqueue.testing import FakeClock


class Reader:
    def __init__(self, registry: CollectorRegistry) -> None:
        self.registry = registry

    def __call__(self, metric: str, name: str = "q") -> float | None:
        return self.registry.get_sample_value(f"workqueue_{metric}", {"name": name})


def test_the_metric_values_match_client_go(clock: FakeClock) -> None:
    provider = PrometheusQueueMetrics()
    read = Reader(provider.registry)
    queue: WorkQueue[str] = WorkQueue("q", clock=clock, metrics=provider)
    assert (read("adds_total"), read("depth")) == (0, 0)
    queue.add("foo")
    assert (read("adds_total"), read("depth")) == (1, 1)
    clock.advance(50e-6)
    queue.get()
    assert read("depth") == 0
    assert read("queue_duration_seconds_sum") == pytest.approx(50e-6)
    for _ in range(5):  # while it is in process
        queue.add("foo")
    assert (read("adds_total"), read("depth")) == (2, 1)
    clock.advance(25e-6)
    queue.done("foo")
    assert read("work_duration_seconds_sum") == pytest.approx(25e-6)
    assert read("depth") == 1
    assert queue.get_batch(5) == ["foo"]
    assert read("queue_duration_seconds_sum") == pytest.approx(75e-6)
    assert read("queue_duration_seconds_count") == 2
    clock.advance(0.001)
    assert read("unfinished_work_seconds") == pytest.approx(0.001)
    assert read("longest_running_processor_seconds") == pytest.approx(0.001)
    queue.done("foo")
    assert read("unfinished_work_seconds") == 0
    assert read("work_duration_seconds_count") == 2
    queue.add_rate_limited("foo")
    queue.add_after("bar", 0)
    assert (read("retries_total"), read("adds_total"), read("depth")) == (2, 3, 1)


def test_the_async_queue_reports_how_long_items_waited(clock: FakeClock) -> None:
    provider = PrometheusQueueMetrics()
    queue: AsyncWorkQueue[int] = AsyncWorkQueue("q", clock=clock, metrics=provider)
    for item in range(3):
        queue.add(item)
    clock.advance(2)
    asyncio.run(queue.get())
    asyncio.run(queue.get_batch(2))
    assert Reader(provider.registry)("queue_duration_seconds_sum") == 6


def test_the_age_of_the_oldest_ready_item_is_reported(clock: FakeClock) -> None:
    provider = PrometheusQueueMetrics()
    queue, read = WorkQueue[str]("q", clock=clock, metrics=provider), Reader(provider.registry)
    queue.add_after("later", 100)
    for item in "ab":
        queue.add(item)
        clock.advance(2)
    for age in 4, 2:
        assert read("oldest_item_age_seconds") == age
        queue.get()
    assert read("oldest_item_age_seconds") == 0


def test_counters_include_earlier_queues_of_the_same_name() -> None:
    provider = PrometheusQueueMetrics()
    read = Reader(provider.registry)
    for count in (1, 2, 3):
        queue: WorkQueue[str] = WorkQueue("q", metrics=provider)
        queue.add_after("a", 0)
        assert read("adds_total") == read("retries_total") == count
        del queue
        gc.collect()


def test_eight_metrics_are_exported_with_a_name_label() -> None:
    registry = CollectorRegistry()
    provider = PrometheusQueueMetrics(registry)
    assert provider.registry is registry
    queue: WorkQueue[str] = WorkQueue("q", metrics=provider)
    queue.add("a")
    queue.done(queue.get())
    names = {(family.name, sample.labels["name"]) for family in registry.collect() for sample in family.samples}
    assert names == {
        ("workqueue_depth", "q"),
        ("workqueue_adds", "q"),  # the family; its sample has the suffix _total
        ("workqueue_queue_duration_seconds", "q"),
        ("workqueue_work_duration_seconds", "q"),
        ("workqueue_unfinished_work_seconds", "q"),
        ("workqueue_longest_running_processor_seconds", "q"),
        ("workqueue_retries", "q"),
        ("workqueue_oldest_item_age_seconds", "q"),
    }


def test_a_queue_without_a_name_is_not_reported() -> None:
    provider = PrometheusQueueMetrics()
    queue: WorkQueue[str] = WorkQueue(metrics=provider)
    queue.add("a")
    queue.done(queue.get())
    assert Reader(provider.registry)("adds_total", "") is None


def test_queues_of_one_name_are_summed_and_a_deleted_one_keeps_its_counters() -> None:
    provider = PrometheusQueueMetrics()
    read = Reader(provider.registry)
    first: WorkQueue[str] = WorkQueue("q", metrics=provider)
    second: WorkQueue[str] = WorkQueue("q", metrics=provider)
    other: WorkQueue[str] = WorkQueue("other", metrics=provider)
    first.add("a")
    second.add("a")
    other.add("a")
    assert (read("adds_total"), read("depth"), read("adds_total", "other")) == (2, 2, 1)
    del first
    gc.collect()
    assert (read("adds_total"), read("depth")) == (2, 1)


def test_two_providers_live_side_by_side() -> None:
    providers = [PrometheusQueueMetrics(), PrometheusQueueMetrics()]
    queues: list[WorkQueue[str]] = [WorkQueue("q", metrics=provider) for provider in providers]
    queues[0].add("a")
    assert [Reader(provider.registry)("adds_total") for provider in providers] == [1, 0]


def test_the_package_does_not_import_prometheus_client() -> None:
    code = "import sys, workqueue, workqueue.metrics; assert 'prometheus_client' not in sys.modules"
    subprocess.run([sys.executable, "-c", code], check=True)


def test_a_scrape_may_ask_for_metrics_by_their_names() -> None:
    provider = PrometheusQueueMetrics()
    queue: WorkQueue[str] = WorkQueue("q", metrics=provider)
    queue.add("a")
    scraped = generate_latest(provider.registry.restricted_registry(["workqueue_depth"]))
    assert b'workqueue_depth{name="q"} 1.0' in scraped
    assert b"workqueue_adds" not in scraped


def test_metric_names_that_are_already_registered_are_refused() -> None:
    registry = CollectorRegistry()
    Gauge("workqueue_depth", "somebody else's", registry=registry)
    with pytest.raises(ValueError, match="workqueue_depth"):
        PrometheusQueueMetrics(registry)
    assert [metric.name for metric in registry.collect()] == ["workqueue_depth"]


def test_a_provider_is_unregistered_with_all_its_names() -> None:
    provider = PrometheusQueueMetrics()
    queue: WorkQueue[str] = WorkQueue("q", metrics=provider)
    queue.add("a")
    queue.done(queue.get())
    assert len(list(provider.registry.collect())) == 8
    provider.registry.unregister(provider)
    assert not list(provider.registry.collect())
    PrometheusQueueMetrics(provider.registry)
