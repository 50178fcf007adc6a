"""A controller reads its own writes: a key does not run before the caches show what its last reconcile wrote."""

import copy
import threading
from typing import Any

import pytest

from informers import GroupVersionKind, Indexer, InformerStopped, Object, ObjectKey, Timeout, WatchEvent, WatchStream
from pysedna.controller import CacheOptions, Cancelled, Context, Manager, Result, owner_reference
from pysedna.controller.loop.attempt import Attempt
from pysedna.controller.loop.client.own_writes import OwnWrites
from pysedna.controller.loop.watching.caches import Cache
from pysedna.testing import FakeClient
from tests.controller.builders import make_object
from tests.support.managers import RunManager
from tests.support.waiting import TIMEOUT

KEY, POD = ObjectKey("ns", "owner"), ("v1", "Pod")


class FakeInformer:
    """Like an informer, but shows what the test puts into it."""

    namespaces = ("ns",)

    def __init__(self) -> None:
        self.indexer = self.lister = Indexer()
        self.timeouts: list[float] = []
        self.listed_again = False

    def has_synced(self, namespace: str) -> bool:
        return True

    is_current = has_synced

    def has_listed_since(self, moment: float, namespace: str) -> bool:
        return self.listed_again

    def wait_for(self, obj: Object, timeout: float) -> None:
        self.timeouts.append(timeout)
        if obj.namespace != "ns":
            raise ValueError("outside the namespaces of this informer")
        cached = self.indexer.get(obj.key)
        self._wait(cached is not None and int(cached.resource_version) >= int(obj.resource_version))

    def wait_for_deletion(self, key: ObjectKey, uid: str, timeout: float) -> None:
        cached = self.indexer.get(key)
        self._wait(cached is None or cached.uid != uid)

    def _wait(self, shown: bool) -> None:
        if not shown:
            raise Timeout("not yet")


class SilentStream(WatchStream):
    def __init__(self) -> None:
        self._closed = threading.Event()

    def __next__(self) -> WatchEvent:
        self._closed.wait()
        raise StopIteration

    def close(self) -> None:
        self._closed.set()


def with_silent_watches(backend: Any) -> Any:
    silent = copy.copy(backend)
    silent.watch = lambda *_, **__: SilentStream()
    return silent


class World:
    def __init__(self, **options: Any) -> None:
        self.cache = FakeInformer()
        informer: Any = self.cache
        self.writes = OwnWrites([Cache(GroupVersionKind(*POD), CacheOptions(**options), informer)])

    def is_shown(self, key: ObjectKey = KEY) -> bool:
        try:
            self.writes.wait(key, 0.0)
        except Timeout:
            return False
        return True


@pytest.mark.parametrize("options", [{"label_selector": "app=web"}, {"field_selector": "spec.nodeName=edge"}])
def test_a_write_that_the_selector_excludes_is_waited_for_only_if_the_object_is_cached(options: dict[str, str]) -> None:
    world = World(**options)
    world.cache.indexer.replace([make_object("a", rv="4")])
    world.writes.record(KEY, POD, ObjectKey("ns", "a"), make_object("a", rv="5"))
    assert not world.is_shown()
    world.cache.indexer.replace([])
    assert world.is_shown()


def test_a_key_waits_until_the_cache_has_the_written_version() -> None:
    world = World()
    world.writes.record(KEY, POD, ObjectKey("ns", "a"), make_object("a", rv="5"))
    assert not world.is_shown()
    assert world.is_shown(ObjectKey("ns", "other"))
    world.cache.indexer.replace([make_object("a", rv="4")])
    assert not world.is_shown()
    world.cache.indexer.replace([make_object("a", rv="6")])
    assert world.is_shown()


def test_writes_that_a_later_list_does_not_show_are_not_waited_for() -> None:
    world = World()
    world.cache.indexer.replace([make_object("deleted")])
    world.writes.record(KEY, POD, ObjectKey("ns", "created"), make_object("created", rv="500"))
    world.writes.record(KEY, POD, ObjectKey("ns", "deleted"), None)
    assert not world.is_shown()
    world.cache.listed_again = True
    assert world.is_shown()


def test_workers_are_blocked_once_by_a_cache_that_does_not_catch_up(caplog: pytest.LogCaptureFixture) -> None:
    world, created = World(), make_object("a", rv="5")
    world.writes.record(KEY, POD, created.key, created)
    world.cache.timeouts.clear()
    for _ in range(3):
        with pytest.raises(Timeout):
            world.writes.wait(KEY, 1.0)
    assert world.cache.timeouts == [1.0, 0.0, 0.0]
    assert caplog.text.count("ns/owner is not reconciled before the cache shows") == 1
    world.cache.indexer.replace([created])
    world.writes.wait(KEY, 1.0)
    world.writes.record(KEY, POD, created.key, make_object("a", rv="6"))
    with pytest.raises(Timeout):
        world.writes.wait(KEY, 1.0)
    assert world.cache.timeouts[-1] == 1.0


def test_a_write_that_changed_nothing_does_not_show_that_the_cache_has_caught_up() -> None:
    world, unchanged, other = World(), make_object("b", rv="4"), ObjectKey("ns", "other")
    world.cache.indexer.replace([unchanged])
    world.writes.record(KEY, POD, ObjectKey("ns", "a"), make_object("a", rv="5"))
    assert not world.is_shown()
    world.writes.record(other, POD, unchanged.key, unchanged)
    assert world.is_shown(other)
    with pytest.raises(Timeout):
        world.writes.wait(KEY, 1.0)
    assert world.cache.timeouts[-1] == 0.0


def test_a_key_waits_until_a_deleted_object_has_left_the_cache() -> None:
    world = World()
    world.cache.indexer.replace([make_object("a"), make_object("b")])
    world.writes.record(KEY, POD, ObjectKey("ns", "a"), None)
    world.writes.record(KEY, POD, ObjectKey("ns", "b"), None, uid="uid-b")
    assert not world.is_shown()
    world.cache.indexer.replace([make_object("a", uid="another"), make_object("b")])
    assert not world.is_shown()
    world.cache.indexer.replace([make_object("a", uid="another")])
    assert world.is_shown()


def test_the_cache_must_show_both_the_creation_and_the_deletion_of_an_object() -> None:
    world = World()
    created = make_object("a", rv="5")
    world.writes.record(KEY, POD, created.key, created)
    world.writes.record(KEY, POD, created.key, None, uid=created.uid)
    assert not world.is_shown()
    world.cache.indexer.replace([created])
    assert not world.is_shown()


@pytest.mark.parametrize(
    ("kind", "change"),
    [(("v1", "Secret"), {}), (POD, {"namespace": "elsewhere"}), (POD, {"rv": "abc"}), (POD, {"rv": ""})],
    ids=["a kind that is not watched", "outside of the cache", "a version that is no number", "not an object"],
)
def test_a_write_that_the_cache_will_never_show_is_not_waited_for(kind: Any, change: Any) -> None:
    world = World()
    obj = make_object("a", **{"rv": "5", **change})
    world.writes.record(KEY, kind, obj.key, obj)
    assert world.is_shown()


def test_writes_for_keys_that_never_run_again_are_forgotten() -> None:
    world = World()
    for number in range(100):
        obj = make_object(f"pod-{number}", rv="5")
        world.writes.record(ObjectKey("ns", f"owner-{number}"), POD, obj.key, obj)
        world.cache.indexer.replace([*world.cache.indexer.list(), obj])
    world.writes.record(KEY, POD, ObjectKey("ns", "a"), make_object("a", rv="5"))
    world.writes.prune()
    assert len(world.writes) == 1


def test_a_reconcile_sees_the_writes_of_the_previous_one(run: RunManager) -> None:
    """The cache is held up while the second run is due."""
    client = FakeClient({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "one", "namespace": "ns"}})
    manager = Manager(client, name="m", http=None)
    shows, second = threading.Event(), threading.Event()
    seen: list[int] = []

    def slowly(obj: Object) -> list[str]:
        shows.wait(TIMEOUT)
        return []

    maps = manager.informers.informer("v1", "ConfigMap").lister
    secrets = manager.informers.informer("v1", "Secret", indexers={"slow": slowly}).lister

    def reconcile(key: ObjectKey, context: Context) -> Result | None:
        seen.append(len(secrets.list()))
        if len(seen) == 2:
            second.set()
        if len(seen) > 1:
            return None
        metadata = {"generateName": "s-", "namespace": "ns", "ownerReferences": [owner_reference(maps.get(key))]}
        context.client.resource("v1", "Secret").create({"metadata": metadata})
        return Result(requeue_after=0.0)

    manager.controller("maps", ("v1", "ConfigMap"), reconcile, owns=[("v1", "Secret")])
    run(manager)
    assert not second.wait(0.1)
    shows.set()
    assert second.wait(TIMEOUT)
    assert seen[:2] == [0, 1]


def test_a_key_is_reconciled_if_a_list_lacks_the_child_that_it_has_created(run: RunManager) -> None:
    """The child comes and goes while the watch is silent, so no event ever tells of it."""
    client = FakeClient({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "one", "namespace": "ns"}})
    created = threading.Semaphore(0)

    def reconcile(key: ObjectKey, context: Context) -> None:
        context.client.resource("v1", "Secret").create({"metadata": {"name": "a", "namespace": "ns"}})
        created.release()

    manager = Manager(client.wrap(with_silent_watches), name="m", http=None)
    manager.controller("maps", ("v1", "ConfigMap"), reconcile, owns=[("v1", "Secret")])
    run(manager)
    assert created.acquire(timeout=TIMEOUT)
    client.resource("v1", "Secret").delete("ns/a")
    manager.informers.informer("v1", "Secret").catch_up()
    assert created.acquire(timeout=TIMEOUT)


def test_a_cache_that_has_stopped_ends_the_wait() -> None:
    world = World()
    world.writes.record(KEY, POD, ObjectKey("ns", "a"), make_object("a", rv="5"))

    def stopped(*_: object) -> None:
        raise InformerStopped("stopped")

    world.cache._wait = stopped  # type: ignore[method-assign]
    with pytest.raises(InformerStopped):
        world.writes.wait(KEY, 0.0)


def test_the_client_of_a_run_records_its_writes() -> None:
    recorded: list[tuple[str, str, str]] = []

    def on_write(kind: tuple[str, str], target: ObjectKey, stored: Object | None, *, uid: str = "") -> None:
        recorded.append((kind[1], str(target), "gone" if stored is None else stored.resource_version))

    client = FakeClient()
    context = Attempt(client, on_write=on_write)
    maps = context.client.resource("v1", "ConfigMap")
    maps.create({"metadata": {"name": "not", "namespace": "ns"}}, dry_run=True)
    created = maps.create({"metadata": {"name": "a", "namespace": "ns", "finalizers": ["example.com/wait"]}})
    marked = maps.delete(created.key)
    assert marked is not None
    maps.patch(created.key, {"metadata": {"finalizers": None}})
    maps.create({"metadata": {"name": "b", "namespace": "ns"}})
    maps.delete("ns/b")
    assert recorded[0] == ("ConfigMap", "ns/a", created.resource_version)
    assert recorded[1] == ("ConfigMap", "ns/a", marked.resource_version)
    assert recorded[2] == ("ConfigMap", "ns/a", "gone")  # the response still has the version of `marked`
    assert recorded[-1] == ("ConfigMap", "ns/b", "gone")


@pytest.mark.parametrize(
    ("kind", "metadata", "spec"),
    [
        (POD, {"namespace": "ns", "finalizers": ["example.com/wait"]}, {"containers": [{"name": "a", "image": "a"}]}),
        (POD, {"namespace": "ns"}, {"nodeName": "edge", "containers": [{"name": "a", "image": "a"}]}),
        (("v1", "Namespace"), {}, {"finalizers": ["kubernetes"]}),
    ],
)
def test_a_terminating_object_is_not_treated_as_deleted(kind: tuple[str, str], metadata: Any, spec: Any) -> None:
    recorded: list[Object | None] = []
    client = FakeClient()
    key = client.resource(kind).create({"metadata": {"name": "a", **metadata}, "spec": spec}).key
    client.resource(kind).delete(key)
    context = Attempt(client, on_write=lambda kind, target, stored, uid="": recorded.append(stored))
    patched = context.client.resource(kind).patch(key, {"metadata": {"labels": {"a": "b"}}})
    assert [stored and stored.resource_version for stored in recorded] == [patched.resource_version]


def test_a_run_ends_after_the_last_write_that_it_has_sent() -> None:
    """A coroutine that was cancelled may leave one behind. The next run for the key must not start before it."""
    sent, answered, ended = threading.Event(), threading.Event(), threading.Event()

    def on_write(*_: Any, **__: Any) -> None:
        sent.set()
        answered.wait(TIMEOUT)

    context = Attempt(FakeClient(), on_write=on_write)
    maps, body = context.client.resource("v1", "ConfigMap"), {"metadata": {"name": "a", "namespace": "ns"}}
    threads = [
        threading.Thread(target=lambda: maps.create(body)),
        threading.Thread(target=lambda: sent.wait(TIMEOUT) and (context.close() or ended.set())),
    ]
    for thread in threads:
        thread.start()
    assert sent.wait(TIMEOUT)
    assert not ended.wait(0.05)
    answered.set()
    assert ended.wait(TIMEOUT)
    with pytest.raises(Cancelled, match="the reconcile has ended"):
        maps.delete("ns/a")
    for thread in threads:
        thread.join()


def test_a_client_that_is_first_used_after_its_run_does_not_write() -> None:
    context = Attempt(FakeClient())
    context.close()
    with pytest.raises(Cancelled, match="the reconcile has ended"):
        context.client.resource("v1", "ConfigMap").delete("ns/a")
