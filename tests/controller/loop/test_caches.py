"""The caches of a controller: their options, when it starts, and which reads they answer."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import replace
from functools import partial
from typing import Any

import msgspec
import pytest

from informers import ForbiddenError, Object, ObjectKey
from informers.kinds import CRD, NODE, SECRET, SERVICE
from pysedna.controller import ALL_NAMESPACES, CacheOptions, Context, Manager, Owns, Watch, create_or_update, named_by
from pysedna.testing import FakeClient
from tests.support.http import http_get
from tests.support.managers import RunningManager
from tests.support.reflector import tuned_config
from tests.support.waiting import TIMEOUT, eventually
from tests.support.widgets import widget_definition

CONFIG_MAP, MISSING = ("v1", "ConfigMap"), ("missing.example.com/v1", "Gadget")
DATA = {"a": "Yg=="}


class Secret(msgspec.Struct):
    api_version = "v1"
    data: dict[str, bytes]


def manifest(kind: tuple[str, str], key: str, labels: dict[str, str] | None = None, **fields: Any) -> dict[str, Any]:
    metadata = {name: value for name, value in (ObjectKey.parse(key)._asdict() | {"labels": labels}).items() if value}
    return {"apiVersion": kind[0], "kind": kind[1], "metadata": metadata, **fields}


def without_data(obj: Object) -> Object:
    return Object.from_dict(obj | {"data": {}})


def broken(obj: Object) -> Object:
    raise ValueError("broken")


class Runs(list[str]):
    def reconcile(self, key: ObjectKey, context: Context) -> None:
        self.append(str(key))


@pytest.fixture
def fake() -> FakeClient:
    return FakeClient(
        manifest(CONFIG_MAP, "a/parent"),
        manifest(SECRET, "a/ours", {"app": "web"}, data=DATA),
        manifest(SECRET, "b/other", data=DATA),
    )


def reconcile_once(client: FakeClient, function: Callable[[Context], Any], **options: Any) -> tuple[Any, list[str]]:
    """Call `function` in a controller that owns Secrets. Return its result, and the verbs of its requests."""
    result: Future[tuple[Any, list[str]]] = Future()

    def reconcile(key: ObjectKey, context: Context) -> None:
        client.clear_actions()
        try:
            result.set_result((function(context), [a.verb for a in client.actions if a.verb != "watch"]))
        except (ValueError, LookupError) as error:
            result.set_exception(error)

    manager = Manager(client, name="m", http=None)
    manager.controller("c", CONFIG_MAP, reconcile, owns=[Owns(SECRET, **options)])
    with RunningManager(manager):
        return result.result(TIMEOUT)


@pytest.mark.parametrize(
    ("options", "gets", "lists"),
    [
        ({}, 0, 0),
        ({"label_selector": "app=web"}, 2, 1),
        ({"label_selector": "app"}, 2, 1),
        ({"label_selector": "app in (db,web),x!=1"}, 2, 1),
        ({"label_selector": "app,!y"}, 2, 2),
        ({"field_selector": "metadata.name=ours"}, 2, 2),
        ({"namespaces": ["a"]}, 1, 1),
        ({"metadata_only": True}, 3, 2),
        ({"transform": broken}, 3, 2),
    ],
)
def test_options_change_the_cost_of_reads_but_not_their_results(fake, options, gets, lists):
    def read(context):
        found = [context.get(Secret, key) for key in ("a/ours", "b/other", "a/absent")]
        return found, context.list(Secret), context.list(Secret, namespace="a", label_selector="app=web,!x")

    results, verbs = reconcile_once(fake, read, **options)
    secret = Secret({"a": b"b"})
    assert results == ([secret, secret, None], [secret, secret], [secret])
    assert verbs == ["get"] * gets + ["list"] * lists


@pytest.mark.parametrize("labels", [None, {"app": "db"}, {"app": "web", "added": "x"}], ids=["drop", "change", "add"])
@pytest.mark.parametrize("cached", [None, "app"])
def test_a_transform_does_not_change_what_a_label_selector_selects(fake, labels, cached):
    def relabel(obj):
        return Object.from_dict(obj | {"metadata": obj.metadata | {"labels": labels}, "data": {}})

    def read(context):
        selectors = ["app=web", "app,app!=web", "app,added"]
        lists = [context.list(SECRET, label_selector=each) for each in selectors]
        lists += [context.lister(SECRET).list(label_selector=each) for each in selectors]
        return [[(secret.name, secret["data"]) for secret in each] for each in lists]

    assert reconcile_once(fake, read, label_selector=cached, transform=relabel) == ([[("ours", {})], [], []] * 2, [])


def test_watches_with_the_same_transform_share_a_cache(fake):
    manager = Manager(fake, name="m", http=None)
    for name in "ab":
        manager.controller(name, SECRET, Runs(), cache=CacheOptions(transform=without_data))
    assert len(manager.informers.informers()) == 1


def test_an_object_that_the_cache_lacks_costs_requests_only_in_its_own_namespace(fake):
    def read(context):
        return [[secret.name for secret in context.list(SECRET, namespace=namespace)] for namespace in "ab"]

    result = reconcile_once(fake, read, transform=lambda obj: broken(obj) if obj.namespace == "b" else obj)
    assert result == ([["ours"], ["other"]], ["list"])


def test_an_unreadable_object_does_not_send_lists_to_the_server(fake, monkeypatch):
    monkeypatch.setattr("informers.rest.decoder.is_deeper_than", lambda depth, data: b'"other"' in data)
    result = reconcile_once(fake, lambda context: [secret.name for secret in context.list(SECRET)])
    assert result == (["ours"], [])


def test_async_reads_follow_the_same_rules(fake):
    async def read(context):
        found = [await context.get_async(SECRET, key) for key in ("a/ours", "b/other")]
        found += [*await context.list_async(SECRET, label_selector="app=web"), *await context.list_async(SECRET)]
        return [obj.name for obj in found]

    result = reconcile_once(fake, lambda context: asyncio.run(read(context)), label_selector="app=web")
    assert result == (["ours", "other", "ours", "ours", "other"], ["get", "list"])


def test_a_key_without_its_namespace_is_an_error_and_not_a_miss(fake):
    with pytest.raises(ValueError, match="needs a namespace"):
        reconcile_once(fake, lambda context: context.get(SECRET, "ours"))


@pytest.mark.parametrize("field", ["name", "generateName"])
def test_a_reconcile_reads_its_own_writes(fake, field):
    def write_and_read(context):
        created = context.client.resource(SECRET).create({"metadata": {"namespace": "a", field: "new"}})
        return context.get(SECRET, created.key) == created and created in context.list(SECRET)

    assert reconcile_once(fake, write_and_read) == (True, ["create", "get", "list"])


@pytest.mark.parametrize(
    "options", [{}, {"label_selector": "a=b"}, {"metadata_only": True}, {"transform": without_data}]
)
def test_create_or_update_uses_only_a_cache_that_has_the_whole_object(fake, options):
    def update(context):
        secrets = context.client.resource(SECRET)
        return create_or_update(secrets, manifest(SECRET, "a/ours"), lambda draft: draft.update(immutable=True))

    (stored, outcome), verbs = reconcile_once(fake, update, **options)
    assert (stored["data"], outcome, verbs) == (DATA, "updated", ["get", "update"] if options else ["update"])


def test_create_or_update_asks_the_server_if_the_cache_was_stale(fake):
    desired = manifest(SECRET, "a/new")

    def overtake(draft):
        if "uid" not in draft["metadata"]:
            fake.resource(SECRET).create(desired)

    result = reconcile_once(fake, lambda context: create_or_update(context.client.resource(SECRET), desired, overtake))
    assert result[0][1] == "unchanged"


def test_an_update_that_the_servers_defaults_undo_is_no_change(cluster, namespace):
    services, desired = cluster.client.resource(SERVICE), manifest(SERVICE, f"{namespace}/web", spec={})
    results = [create_or_update(services, desired, lambda new: new["spec"].update(ports=[{"port": 80}])) for _ in "12"]
    assert [outcome for _, outcome in results] == ["created", "unchanged"]


def test_a_transform_does_not_affect_other_readers(fake, run):
    manager, seen = Manager(fake, name="m", http=None), {}
    for name, transform in [("stripped", without_data), ("whole", None)]:
        manager.controller(
            name,
            SECRET,
            lambda key, context, name=name: seen.update({name: context.get(SECRET, key)["data"]}),
            cache=CacheOptions(transform=transform),
        )
    run(manager)
    eventually(lambda: seen == {"stripped": {}, "whole": DATA})


def test_a_watch_does_not_queue_objects_that_the_controller_does_not_select(fake, run):
    manager, runs = Manager(fake, name="m", http=None), Runs()
    watch = Watch(CONFIG_MAP, lambda obj: [ObjectKey("b", "other")])
    controller = manager.controller("c", SECRET, runs, watches=[watch], cache=CacheOptions(label_selector="app=web"))
    run(manager)
    eventually(lambda: runs)
    controller.enqueue(ObjectKey("", "last"), priority=-1000)
    eventually(lambda: "last" in runs)
    assert runs == ["a/ours", "last"]


def test_namespaces_do_not_limit_cluster_scoped_kinds_or_kinds_with_their_own(fake, run, caplog):
    manager, runs = Manager(fake, name="m", http=None, namespaces=["a", "c"]), Runs()
    fake.resource(NODE).create(manifest(NODE, "edge"))
    manager.controller("nodes", NODE, runs)
    manager.controller("secrets", SECRET, runs, cache=CacheOptions(namespaces=ALL_NAMESPACES))
    run(manager)
    eventually(lambda: sorted(runs) == ["a/ours", "b/other", "edge"])
    fake.resource(NODE).delete("edge")
    eventually(lambda: runs.count("edge") == 2)
    assert "cluster-scoped" not in caplog.text


def test_a_missing_kind_blocks_only_those_that_watch_or_read_it(fake, run):
    manager, runs = Manager(fake, name="m"), Runs()
    gadgets = manager.informers.informer(MISSING).lister

    async def read(key, context):
        gadgets.list()

    manager.controller("watches", SECRET, runs, owns=[MISSING])
    manager.controller("independent", CONFIG_MAP, runs)
    readers = [
        manager.controller("reads", CONFIG_MAP, lambda key, context: gadgets.get(key)),
        manager.controller("reads-async", CONFIG_MAP, read),
    ]
    run(manager)
    eventually(lambda: runs and all("Gadget cannot sync" in reader.status().last_error for reader in readers))
    status, text = http_get(f"http://{manager.http_address}/readyz")
    assert (runs, status) == (["a/parent"], 500)
    assert "caches failed: missing.example.com/v1 Gadget" in text


@pytest.mark.slow
def test_a_forbidden_namespace_does_not_block_the_others(fake, run, monkeypatch):
    backend, forbidden = fake.resource(SECRET).backend, {("Secret", "b")}

    def restrict(send):
        def restricted(request, *args, **kwargs):
            if (request.info.kind, request.namespace) in forbidden:
                raise ForbiddenError("no Secrets in b")
            return send(request, *args, **kwargs)

        return restricted

    for method in ("call", "watch"):
        monkeypatch.setattr(backend, method, restrict(getattr(backend, method)))
    fake.resource(CONFIG_MAP).create(manifest(CONFIG_MAP, "b/parent"))
    manager, runs = Manager(fake, name="m", namespaces=["a", "b"]), Runs()

    def reconcile(parent, context):
        runs.append(str(Object.from_dict(parent).key))
        context.apply_children([{"apiVersion": "v1", "kind": "Secret"}])

    controller = manager.reconciler(CONFIG_MAP, reconcile, owns=[SECRET, Owns(MISSING, optional=True)])
    run(manager)
    eventually(lambda: fake.stored(*SECRET, "a/parent") and controller.status().runs)
    assert "no Secrets in b" in http_get(f"http://{manager.http_address}/readyz")[1]
    assert set(runs) == {"a/parent"}
    forbidden.clear()
    eventually(lambda: "b/parent" in runs)
    assert controller.status().last_error == ""


def test_a_kind_that_came_and_went_between_two_ticks_causes_a_reconcile(fake, monkeypatch):
    controller = Manager(fake, name="m", http=None).controller("c", SECRET, Runs(), owns=[Owns(MISSING, optional=True)])
    informer, requeues = controller.caches[-1].informer, []
    status = informer.status()
    monkeypatch.setattr(controller, "_requeue_all", lambda: requeues.append(snapshots))
    for snapshots in (0, 0, 1, 1):
        sources = [replace(source, failure="not found", snapshots=snapshots) for source in status.sources]
        monkeypatch.setattr(informer, "status", partial(replace, status, sources=sources))
        controller.tick()
    assert requeues == [0, 1]


@pytest.mark.slow
def test_an_optional_kind_may_be_installed_and_removed(cluster, namespace, run):
    client, group, definition = cluster.client, f"{namespace}.example.com", widget_definition()
    definition["metadata"]["name"], definition["spec"]["group"] = f"widgets.{group}", group
    kind, seen = (f"{group}/{definition['spec']['versions'][0]['name']}", "Widget"), []
    client.resource(SECRET).create(manifest(SECRET, f"{namespace}/parent"))
    manager = Manager(client, name="m", namespaces=[namespace], reflector_config=tuned_config(_not_found_cap=0.1))

    def reconcile(key, context):
        seen.append((context.serves(kind), context.get(kind, key), context.lister(kind).list()))

    manager.controller("c", SECRET, reconcile, owns=[Owns(kind, optional=True)])
    run(manager)
    assert eventually(lambda: seen) == [(False, None, [])]
    for _ in range(2):
        eventually(lambda: "ok: optional and not" in http_get(f"http://{manager.http_address}/readyz?verbose")[1])
        eventually(lambda: seen[-1] == (False, None, []))
        installed = client.resource(CRD).create(definition)
        eventually(lambda: seen[-1] == (True, None, []))
        client.resource(CRD).delete(installed.key)


@pytest.mark.parametrize(
    ("field", "kind", "target"),
    [
        ("data.name", SECRET, "a/x"),
        (".data", SECRET, "b/x"),
        ("data.name", NODE, "x"),
        ("metadata.ownerReferences.name", SECRET, "a/y"),
        (lambda obj: [None, ObjectKey("b", obj["data"]["name"])], SECRET, "b/x"),
    ],
)
def test_an_object_is_reconciled_when_a_referenced_object_is_created_or_deleted(run, field, kind, target):
    user = manifest(CONFIG_MAP, "a/user", data={"name": "x", "namespace": "b"})
    user["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "Secret", "name": "y", "uid": "1"}]
    client, runs = FakeClient(user, manifest(CONFIG_MAP, "a/bystander", data={"name": "z"})), Runs()
    manager = Manager(client, name="m", http=None)
    manager.controller("c", CONFIG_MAP, runs, watches=[Watch(kind, named_by(field))])
    run(manager)
    eventually(lambda: len(runs) == 2)
    client.resource(kind).create(manifest(kind, target))
    eventually(lambda: runs[2:] == ["a/user"])
    client.resource(kind).delete(target)
    eventually(lambda: runs[2:] == ["a/user"] * 2)


def test_named_by_follows_a_reference_over_two_steps(run):
    node = manifest(NODE, "n")
    node["metadata"]["labels"] = {"secret": "x"}
    users = [manifest(CONFIG_MAP, key, data={"node": name}) for key, name in (("a/user", "n"), ("a/bystander", "m"))]
    client, runs = FakeClient(node, *users), Runs()
    nodes = Watch(NODE, named_by("data.node"), [lambda event: False])
    secrets = Watch(SECRET, named_by(lambda node: ObjectKey("b", node.labels["secret"]), via=nodes))
    manager = Manager(client, name="m", http=None)
    manager.controller("c", CONFIG_MAP, runs, watches=[nodes, secrets])
    run(manager)
    eventually(lambda: len(runs) == 2)
    client.resource(SECRET).create(manifest(SECRET, "b/x"))
    eventually(lambda: runs[2:] == ["a/user"])


def test_the_watch_in_via_need_not_be_listed_again(run):
    client, runs = FakeClient(manifest(CONFIG_MAP, "a/user", data={"node": "n"})), Runs()
    secrets = Watch(SECRET, named_by("metadata.labels.secret", via=Watch(NODE, named_by("data.node"))))
    manager = Manager(client, name="m", http=None)
    manager.controller("c", CONFIG_MAP, runs, watches=[secrets])
    assert {"list", "watch"} <= {each.verb for each in manager.permissions() if each.resource == "nodes"}
    run(manager)
    eventually(lambda: runs[:] == ["a/user"])
    client.resource(NODE).create(manifest(NODE, "n"))
    eventually(lambda: runs[1:] == ["a/user"])


def test_the_function_of_named_by_gets_the_model_of_a_reconciler(fake, run):
    manager, found = Manager(fake, name="m", http=None, namespaces=["a"]), []
    manager.reconciler(
        Secret,
        lambda secret, context: found.append(context.get(CONFIG_MAP, "a/b")),
        watches=[Watch(CONFIG_MAP, named_by(lambda secret: secret.data["a"].decode()))],
    )
    run(manager)
    eventually(lambda: found == [None])
    created = fake.resource(CONFIG_MAP).create(manifest(CONFIG_MAP, "a/b"))
    eventually(lambda: found == [None, created])
