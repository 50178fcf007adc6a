"""`Manager(selector=)`: what a shard caches, and what happens when an object moves to another one."""

import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import pytest

from informers import ObjectKey
from informers.rest.request import Backend, Request
from pysedna.controller import CacheOptions, Context, LeaderElection, Manager, Owns, Watch, named_by
from pysedna.controller.reconcile.controller import ControllerStatus
from pysedna.testing import FakeClient
from pysedna.testing.permissions import AccessLog
from tests.support.managers import RunningManager
from tests.support.waiting import TIMEOUT, eventually

Json = dict[str, Any]
APP, MAP, SECRET = ("example.com/v1", "App"), ("v1", "ConfigMap"), ("v1", "Secret")
KEY = ObjectKey("default", "app")


class SlowNetwork:
    """A backend that calls `before_write` with the name of each object that is written."""

    def __init__(self, backend: Backend, before_write: Callable[[str], None]) -> None:
        self._backend, self._before_write = backend, before_write

    def __getattr__(self, name: str) -> Any:
        return getattr(self._backend, name)

    def call(self, request: Request, timeout: float | None) -> bytes:
        if request.is_write:
            self._before_write(request.name)
        return self._backend.call(request, timeout)


class World:
    """A cluster with one app, whose spec names its children, and the shards that have been started."""

    def __init__(self, stack: ExitStack) -> None:
        self.stack = stack
        self.client = FakeClient(kinds=[APP])
        self.apps, self.maps = self.client.resource(APP), self.client.resource(MAP)
        self.shards: dict[str | None, RunningManager] = {}
        self.finalized: set[str | None] = set()  # a shard may finalize an object more than once
        self.before_apply: dict[str | None, Callable[[Json, Context], object]] = {}
        self.before_write: dict[str, Callable[[], None]] = {}  # called once, by the name of the object

    def create(self, shard: str | None, *children: str, name: str = "app") -> None:
        metadata = {"name": name, "namespace": "default", "labels": {"shard": shard} if shard else {}}
        self.apps.create({"metadata": metadata, "spec": {"children": children}})

    def move(self, shard: str | None, *children: str) -> None:
        spec = {"children": children} if children else {}
        self.apps.patch(KEY, {"metadata": {"labels": {"shard": shard}}, "spec": spec})

    def start(self, *selectors: str | None, owns: Any = MAP, **options: Any) -> None:
        for selector in selectors:
            self._start(selector, owns, options)

    def _start(self, selector: str | None, owns: Any, options: Json) -> None:
        def reconcile(app: Json, context: Context) -> None:
            if selector in self.before_apply:
                self.before_apply[selector](app, context)
            context.apply_children(map(config_map, app["spec"]["children"]))
            app["status"] = {"by": str(selector)}

        client = self.client.wrap(lambda backend: SlowNetwork(backend, self._before_write))
        manager = Manager(client, name="test", selector=selector, http=None)
        finalize = lambda app, context: self.finalized.add(selector)  # noqa: E731
        manager.reconciler(APP, reconcile, owns=[owns], finalize=finalize, **options)
        self.shards[selector] = self.stack.enter_context(RunningManager(manager))

    def _before_write(self, name: str) -> None:
        self.before_write.pop(name, lambda: None)()

    def stop(self, selector: str | None) -> None:
        assert self.shards.pop(selector).stop() is None

    def wait_for(self, selector: str | None, key: ObjectKey = KEY) -> None:
        """Wait until this shard has reconciled the current generation."""

        def done(app: Any) -> bool:
            status = app.get("status", {})
            return (status.get("by"), status.get("observedGeneration")) == (str(selector), app.generation)

        self.apps.wait_until(key, done, TIMEOUT)

    @contextmanager
    def paused(self, selector: str, *children: str, creating: str = "") -> Iterator[None]:
        """Change the spec, and hold the shard's reconcile of it: at its start, or while it is `creating` a child."""
        entered, resume = threading.Event(), threading.Event()

        def pause() -> None:
            entered.set()
            assert resume.wait(TIMEOUT)

        if creating:
            self.before_write[creating] = pause
        else:
            self.before_apply[selector] = lambda app, _: pause() if app["spec"]["children"] == [*children] else None
        self.apps.patch(KEY, {"spec": {"children": children}})
        assert entered.wait(TIMEOUT)
        try:
            yield
        finally:
            resume.set()

    def children(self) -> dict[str, str]:
        """Return the uid of each child."""
        return {obj.name: obj.uid for obj in self.client.stored(*MAP)}

    def cached(self, selector: str) -> list[set[str]]:
        """Return the names in each cache of a shard."""
        (controller,) = self.shards[selector].manager.controllers()
        return [{obj.name for obj in cache.informer.lister.list()} for cache in controller.caches]

    def status(self, selector: str) -> ControllerStatus:
        return self.shards[selector].manager.controllers()[0].status()


def config_map(key: str) -> Json:
    namespace, _, name = key.rpartition("/")
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": namespace}}


@pytest.fixture
def world() -> Iterator[World]:
    with ExitStack() as stack:
        yield World(stack)


def test_a_shard_caches_only_its_objects_but_all_children(world: World) -> None:
    shards = {"shard=a": "a", "shard in (b,c)": "c", "shard notin (a,b,c)": None}
    for shard in shards.values():
        world.create(shard, f"child-{shard}".lower(), name=f"app-{shard}".lower())
    world.start(*shards)
    for selector, shard in shards.items():
        world.wait_for(selector, ObjectKey("default", f"app-{shard}".lower()))
    names = [str(shard).lower() for shard in shards.values()]
    eventually(
        lambda: [*map(world.cached, shards)] == [[{f"app-{name}"}, {f"child-{n}" for n in names}] for name in names]
    )


@pytest.mark.parametrize("update", [True, False])
@pytest.mark.parametrize(("old", "new"), [("a", "b"), ("a", None), (None, "a")])
def test_an_object_that_moves_keeps_its_children_and_is_not_finalized(
    world: World, old: str | None, new: str | None, update: bool
) -> None:
    source, target = (f"shard={shard}" if shard else "!shard" for shard in (old, new))
    world.create(old, "near", "other/far")
    world.start(source, target, owns=Owns(MAP, update=update))
    world.wait_for(source)
    before = world.children()
    world.move(new)
    world.wait_for(target)
    assert world.children() == before
    eventually(lambda: world.cached(source)[0] == set())
    assert not world.finalized


@pytest.mark.parametrize("old", ["shard=a", None], ids=["from a shard", "from an operator without shards"])
@pytest.mark.parametrize("running", [True, False], ids=["while it runs", "before it starts"])
def test_a_shard_sees_all_children_in_its_first_reconcile_even_if_the_old_one_is_down(
    world: World, old: str | None, running: bool
) -> None:
    seen: dict[str, set[str]] = {}

    def look(app: Json, context: Context) -> None:
        seen.setdefault(app["metadata"]["name"], {obj.name for obj in context.lister(MAP).list()})

    world.create("a", "kept", "dropped", "other/far")
    world.start(old)
    world.wait_for(old)
    world.stop(old)
    uid = world.children()["kept"]
    if running:
        world.create("b", name="resident")
        world.start("shard=b")
        world.wait_for("shard=b", ObjectKey("default", "resident"))
    world.before_apply["shard=b"] = look
    world.move("b", "kept")
    if not running:
        world.start("shard=b")
    world.wait_for("shard=b")
    assert seen["app"] == {"kept", "dropped", "far"}
    assert world.children() == {"kept": uid}


def test_a_restart_costs_no_request_besides_those_of_the_caches(world: World) -> None:
    keys = [ObjectKey("default", f"app-{number}") for number in range(5)]
    for key in keys:
        world.create("a", key.name, name=key.name)
    world.start("shard=a")
    for key in keys:
        world.wait_for("shard=a", key)
    world.stop("shard=a")
    world.client.clear_actions()
    world.start("shard=a")
    eventually(lambda: world.status("shard=a").runs >= len(keys))
    sent = [(action.verb, action.kind) for action in world.client.actions if action.verb != "watch"]
    assert sorted(sent) == [("list", "App"), ("list", "ConfigMap")]


@pytest.mark.parametrize("stale", [["one"], ["new"], []], ids=["prune one", "create", "prune all"])
def test_a_reconcile_that_outlasts_a_move_writes_nothing(world: World, stale: list[str]) -> None:
    world.create("a", "one", "two")
    world.start("shard=a", "shard=b")
    world.wait_for("shard=a")
    with world.paused("shard=a", *stale):
        world.move("b", "one", "two")
        world.wait_for("shard=b")
        eventually(lambda: world.cached("shard=a")[0] == set())
        before = world.client.stored(*MAP), world.client.stored(*APP)
    world.stop("shard=a")  # waits for the reconcile
    assert (world.client.stored(*MAP), world.client.stored(*APP)) == before


def test_the_old_shard_leaves_the_status_to_a_new_one_that_is_down(world: World) -> None:
    world.create("a", "child")
    world.start("shard=a")
    world.wait_for("shard=a")
    with world.paused("shard=a"):
        world.move("b")
        before = world.client.stored(*APP)
    world.stop("shard=a")
    assert world.client.stored(*APP) == before


def test_a_child_that_the_old_shard_creates_too_late_is_pruned(world: World) -> None:
    world.create("a")
    world.start("shard=a", "shard=b")
    world.wait_for("shard=a")
    with world.paused("shard=a", "late", creating="late"):
        world.move("b", "wanted")
        world.wait_for("shard=b")
        world.client.clear_actions()
    eventually(lambda: "delete ConfigMap default/late" in map(str, world.client.writes))
    assert world.children().keys() == {"wanted"}


def test_a_child_in_another_namespace_that_is_created_after_another_shard_has_finalized_is_deleted(
    world: World,
) -> None:
    world.create("a")
    world.start("shard=a", "shard=b")
    world.wait_for("shard=a")
    with world.paused("shard=a", "other/late", creating="late"):
        world.apps.delete(KEY)
        world.move("b")
        eventually(lambda: not world.client.stored(*APP))
    world.stop("shard=a")
    assert (world.children(), world.finalized) == ({}, {"shard=b"})


def test_an_object_that_moves_while_it_is_deleted_is_finalized_with_its_children(world: World) -> None:
    world.create("a", "other/far", "near")
    world.start("shard=a", "shard=b")
    world.wait_for("shard=a")
    world.stop("shard=a")
    world.apps.delete(KEY)
    world.move("b")
    eventually(lambda: not world.client.stored(*APP))
    assert ("far" in world.children(), world.finalized) == (False, {"shard=b"})


def test_an_object_that_no_shard_selects_keeps_its_children_until_one_does(world: World) -> None:
    world.create("a", "child")
    world.start("shard=a", owns=Owns(MAP, [lambda event: False]), predicates=[lambda event: event.old is None])
    world.wait_for("shard=a")
    uid = world.children()["child"]
    world.move("none")
    eventually(lambda: world.cached("shard=a")[0] == set())
    world.move("a", "child", "new")
    world.wait_for("shard=a")
    assert (world.children()["child"], world.finalized) == (uid, set())


def test_only_the_reconciled_kind_is_filtered() -> None:
    manager = Manager(FakeClient(kinds=[APP]), name="test", selector="shard=a", http=None)
    watches = [Watch(SECRET, named_by("spec.secret")), Watch(APP, lambda app: [])]
    cache = CacheOptions(labels="tier=web")
    controllers = [
        manager.reconciler(APP, lambda app, context: None, owns=[MAP], watches=watches, name="high"),
        manager.controller("low", APP, lambda key, context: None, owns=[MAP], watches=watches, cache=cache),
        manager.reconciler(APP, lambda app, context: None, owns=[MAP], name="all", needs_leadership=False),
    ]
    assert [[cache.options.labels for cache in controller.caches] for controller in controllers] == [
        ["shard=a", "pysedna.io/controller=high", None, None],
        ["shard=a,tier=web", None, None, None],
        [None, "pysedna.io/controller=all"],
    ]


def test_a_plain_reconcile_is_called_for_a_deletion_but_not_for_a_move_between_shards(world: World) -> None:
    calls: list[tuple[str, bool]] = []
    manager = Manager(world.client, name="test", selector="shard=a", http=None)
    manager.controller("apps", APP, lambda key, context: calls.append((key.name, key in context.lister(APP))))
    world.create("a")
    world.create("a", name="deleted")
    with RunningManager(manager):
        eventually(lambda: len(calls) == 2)
        world.move("b")
        world.apps.delete("default/deleted")
        eventually(lambda: ("deleted", False) in calls)
    assert calls[2:] == [("deleted", False)]


def test_a_shard_does_not_read_the_owner_of_a_child_outside_its_namespaces(world: World) -> None:
    world.create("a", "vault/child")
    world.start("shard=a")
    world.wait_for("shard=a")
    world.stop("shard=a")
    reconciled, log = threading.Event(), AccessLog()
    manager = Manager(log.observe(world.client), name="test", namespaces=["shop"], selector="shard=a", http=None)
    manager.reconciler(APP, lambda app, context: reconciled.set(), owns=[Owns(MAP, namespaces=["vault"])])
    world.apps.create({"metadata": {"name": "app", "namespace": "shop", "labels": {"shard": "a"}}})
    with RunningManager(manager):
        assert reconciled.wait(TIMEOUT)
    log.assert_permitted(manager)


def test_a_watch_does_not_queue_an_object_in_the_namespace_of_another_shard(world: World) -> None:
    keys: list[ObjectKey] = []
    ours = ObjectKey("shop", "app")
    world.maps.create(config_map("shared/settings"))
    manager = Manager(world.client, name="test", namespaces=["shop"], http=None)
    watch = Watch(MAP, lambda settings: [KEY, ours], namespaces=["shared"])
    manager.controller("apps", APP, lambda key, context: keys.append(key), watches=[watch])
    with RunningManager(manager):
        eventually(lambda: keys)
    assert keys == [ours]


def test_replicas_of_a_shard_share_a_lease_and_shards_do_not() -> None:
    def lease(selector: str | None) -> str:
        election = LeaderElection("default/apps")
        manager = Manager(FakeClient(), name="test", selector=selector, leader_election=election, http=None)
        (name,) = {permission.name for permission in manager.permissions() if permission.name}
        return name

    assert lease(None) == lease("") == "apps"
    assert lease("shard=a,x") == lease("x, shard in (a)")
    assert lease("shard=a") == "apps-3d8dfb26"  # another name would give a shard two leaders during an upgrade
    assert len({lease(selector) for selector in (None, "shard=a", "shard=b", "shard!=a", "!shard")}) == 5


def test_an_object_that_comes_back_brings_the_children_that_it_got_elsewhere(world: World) -> None:
    world.create("a")
    world.start("shard=a", "shard=b")
    world.wait_for("shard=a")
    world.move("b", "dropped")
    world.wait_for("shard=b")
    world.stop("shard=b")
    eventually(lambda: world.cached("shard=a")[0] == set())
    world.move("a", "new")
    eventually(lambda: world.children().keys() == {"new"})
