"""A projection maps each cached key to a value, and behaves like an index."""

import contextvars
import queue
import threading
import weakref
from contextlib import nullcontext

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers import Indexer, InformerInherited, ObjectKey, Projection
from informers.cache.shared_informer import on_unsynced_read
from pysedna.controller import Manager
from pysedna.testing import FakeClient, reconcile_once
from tests.informers.events import pod
from tests.support.waiting import TIMEOUT

pytestmark = pytest.mark.usefixtures("no_stray_threads")

PODS = st.builds(pod, st.sampled_from("abc"), app=st.sampled_from(["web", "db", "", "broken"]))


def app(obj):
    if obj.labels.get("app") == "broken":
        raise ValueError("broken")
    return obj.labels.get("app")


@given(st.lists(st.tuples(st.sampled_from(["add", "delete"]), PODS) | st.tuples(st.just("replace"), st.lists(PODS))))
def test_a_projection_has_a_value_for_each_stored_object_whose_function_has_not_raised(steps):
    indexer = Indexer(on_index_error=lambda *_: None)
    projections = [indexer.add_projection(app)]
    for method, argument in steps:
        getattr(indexer, method)(argument)
        projections.append(indexer.add_projection(app))
        expected = {obj.key: obj.labels["app"] for obj in indexer.list() if obj.labels["app"] != "broken"}
        assert all(projection == expected for projection in projections)


@pytest.mark.parametrize("write", [Indexer.add, lambda indexer, obj: indexer.replace([obj])])
def test_a_function_that_raises_leaves_a_store_without_a_callback_unchanged(write):
    indexer = Indexer()
    indexer.add(before := pod("a", app="web"))
    apps = indexer.add_projection(app)
    with pytest.raises(ValueError, match="broken"):
        write(indexer, pod("a", app="broken"))
    assert (indexer.list(), apps.copy()) == ([before], {before.key: "web"})


def test_an_informer_counts_the_errors_of_a_projection(source, informers):
    informer = informers(source)
    apps = informer.add_projection(app)
    informer.start()
    informer.wait_for_sync(10)
    informer.wait_for(source.modify(pod("a", app="broken")), 10)
    assert (apps.copy(), informer.status().index_errors) == ({("ns", "b"): None}, {"projection 1": 1})


@pytest.mark.parametrize(("key", "expected"), [("ns/a", "web"), (("ns", "a"), "web"), (pod("a"), "web"), ("a", None)])
def test_a_lookup_accepts_each_form_of_a_key(source, informers, key, expected):
    source.modify(pod("a", app="web"))
    informer = informers(source)
    apps = informer.add_projection(app)
    informer.start()
    informer.wait_for_sync(10)
    assert apps.get(key) == expected
    assert (key in apps) == (expected is not None)


@pytest.mark.parametrize("other", [{"ns/a", "ns/c"}, {ObjectKey("ns", "a"), ObjectKey("ns", "c")}])
def test_the_keys_behave_like_a_set_of_object_keys(other):
    values = {ObjectKey("ns", "a"): 1, ObjectKey("ns", "b"): 2}
    keys, plain = Projection(values, lambda namespace: nullcontext()).keys(), set(values)
    assert (other - keys, keys - other, keys & other) == (other.difference(keys), plain - other, plain & other)


def test_the_function_runs_once_for_each_version_also_across_a_relist(source, informers):
    informer, seen = informers(source), []
    names = informer.add_projection(lambda obj: seen.append(obj) or obj.name)
    informer.start()
    informer.wait_for_sync(10)
    source.drop_watches()
    source.delete("ns/b")
    added = source.add(pod("c"))
    source.compact()
    informer.wait_for(added, 10)
    informer.catch_up()
    informer.wait_for_sync(10)
    assert [*names.values()] == ["a", "c"]
    assert [obj.name for obj in seen] == ["a", "b", "c"]


def test_a_handler_finds_its_event_in_the_projection(source, informers):
    informer, found = informers(source), queue.SimpleQueue()
    informer.start()
    informer.wait_for_sync(10)
    apps = informer.add_projection(app)
    informer.add_event_handler(
        on_update=lambda old, new: found.put(apps[new.key]), on_delete=lambda obj, _: found.put(obj.key in apps)
    )
    source.modify(pod("a", app="web"))
    assert found.get(timeout=10) == "web"
    source.delete("ns/a")
    assert found.get(timeout=10) is False


@pytest.mark.parametrize("scan", [iter, Projection.keys, Projection.values, Projection.items])
def test_a_scan_describes_one_moment(scan):
    indexer, steps = Indexer(), 0
    indexer.replace([pod("a"), pod("b")])
    for steps, _ in enumerate(scan(indexer.add_projection(app)), 1):
        indexer.replace([pod(f"new-{number}") for number in range(10 * steps)])
    assert steps == 2


READS = pytest.mark.parametrize(
    "read",
    [len, lambda values: len(values.copy()), lambda values: sum(key in values for key in ("ns/a", "ns/b"))],
    ids=["len", "copy", "lookup"],
)


@READS
def test_a_reader_never_sees_half_of_a_relist(read):
    indexer, counts = Indexer(), []
    indexer.replace([pod("a"), pod("b")])
    values = indexer.add_projection(lambda obj: set())
    reader = threading.Thread(target=lambda: counts.append(read(values)))
    # A relist frees the old values before it stores the new values. The reader gets its chance at that moment.
    weakref.finalize(values["ns/a"], lambda: (reader.start(), reader.join(0.05)))
    indexer.replace([pod("a"), pod("b")])
    reader.join()
    assert counts == [2]


@READS
def test_a_reconcile_can_wait_for_the_cache_before_it_reads_a_projection(read, source, informers):
    apps, reconcile = informers(source).add_projection(app), contextvars.Context()
    reconcile.run(on_unsynced_read.set, lambda informer: (informer.start(), informer.wait_for_sync(TIMEOUT)))
    assert (read(apps), reconcile.run(read, apps)) == (0, 2)


def test_a_projection_takes_keys_as_a_lister_does_and_is_read_only():
    indexer = Indexer()
    indexer.add(pod("a", app="web"))
    apps = indexer.add_projection(app)
    assert (apps["ns/a"], apps[ObjectKey("ns", "a")], apps.get("ns/b"), len(apps)) == ("web", "web", None, 1)
    with pytest.raises(TypeError):
        apps["ns/b"] = "db"
    apps.copy().clear()
    assert len(apps) == 1


def test_a_projection_of_the_parent_process_cannot_be_read():
    indexer = Indexer()
    apps = indexer.add_projection(app)
    indexer.disown("forked")
    with pytest.raises(InformerInherited):
        apps.values()


def test_a_reconcile_reads_a_projection_of_the_managers_informer():
    client = FakeClient(
        *(
            {"apiVersion": "v1", "kind": kind, "metadata": {"namespace": "default", "name": kind.lower()}}
            for kind in ("ConfigMap", "Secret")
        )
    )
    seen = []

    def setup(manager: Manager):
        names = manager.informers.informer("v1", "Secret").add_projection(lambda secret: secret.name)
        manager.permit(("v1", "Secret"), "list", "watch")
        manager.controller("names", ("v1", "ConfigMap"), lambda key, context: seen.extend(names.values()))

    reconcile_once(setup, client, "default/configmap")
    assert seen == ["secret"]


def test_the_functions_of_all_columns_get_one_object_before_any_gets_the_next():
    calls = []
    indexer = Indexer({"name": lambda obj: calls.append(obj.name) or ()})
    indexer.add_projection(lambda obj: calls.append(obj.name))
    indexer.replace([pod("a"), pod("b")])
    assert calls == ["a", "a", "b", "b"]
