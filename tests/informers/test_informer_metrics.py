"""Metrics of informers: what a scrape shows is what `status()` says."""

import pytest

from informers.metrics import PrometheusInformerMetrics
from informers.testing import FakeListWatch
from tests.informers.events import pod
from tests.support.waiting import eventually

pytest.importorskip("prometheus_client")


def test_a_scrape_shows_the_informers_numbers(informers):
    provider = PrometheusInformerMetrics()

    def value(name, **labels):
        return provider.registry.get_sample_value(name, {"name": "pods", **labels})

    def broken(obj):
        raise ValueError("no")

    informer = informers(FakeListWatch([pod("a"), pod("b")]), name="pods", metrics=provider, indexers={"x": broken})
    assert value("informer_synced") == 0
    assert value("informer_lag_seconds") is None
    registration = informer.add_event_handler(on_event=broken)
    informer.start()
    registration.wait_for_sync(10)
    assert value("informer_synced") == 1
    assert value("informer_objects") == 2
    assert 0 <= value("informer_lag_seconds") < 60
    assert value("informer_queued_items") == 0
    assert value("informer_store_resource_version") == 2
    assert value("informer_index_errors_total", index="x") == 2
    eventually(lambda: value("reflector_watches_total") == 1)
    assert (value("reflector_lists_total"), value("reflector_events_total")) == (1, 0)
    assert value("reflector_failures_total") == 0
    handler = registration.statistics().name
    assert value("informer_handler_delivered_total", handler=handler) == 2
    assert value("informer_handler_failed_total", handler=handler) == 2
    assert value("informer_handler_pending", handler=handler) == 0


def test_informers_of_one_name_are_summed_and_dead_ones_are_dropped():
    from informers import SharedInformer

    provider = PrometheusInformerMetrics()
    made = [SharedInformer(FakeListWatch(), name="pods", metrics=provider) for _ in range(2)]
    for informer in made:
        informer._indexer.add(pod("a"))
    assert provider.registry.get_sample_value("informer_objects", {"name": "pods"}) == 2
    made.clear()
    del informer
    assert provider.registry.get_sample_value("informer_objects", {"name": "pods"}) is None


def test_a_stopped_informer_leaves_the_metrics_although_it_is_still_referenced(informers):
    provider = PrometheusInformerMetrics()
    old, new = (informers(FakeListWatch([pod("a")]), name="pods", metrics=provider) for _ in range(2))
    for informer in (old, new):
        informer.start()
        informer.wait_for_sync(10)
    old.stop()
    assert provider.registry.get_sample_value("informer_objects", {"name": "pods"}) == 1
    new.stop()
    assert provider.registry.get_sample_value("informer_synced", {"name": "pods"}) is None
