"""The replicas of a sharded manager divide the keys, and never work on the same one."""

from __future__ import annotations

import threading
from collections import Counter
from queue import SimpleQueue
from types import SimpleNamespace

import pytest

from informers import ForbiddenError, ObjectKey
from leaderelection import Config, NotLeading, bucket_of
from pysedna.controller import CacheOptions, LeaderElection, LeadershipLost, Manager, Owns, Watch
from pysedna.testing import FakeClient
from tests.support.silence import Network
from tests.support.waiting import TIMEOUT, eventually
from workqueue.testing import FakeClock

CONFIG_MAP, SECRET, LEASE = ("v1", "ConfigMap"), ("v1", "Secret"), ("coordination.k8s.io/v1", "Lease")
CONFIG = Config(3600, 3000, 0.05)  # no lease expires, so whatever moves was handed over
KEYS = [ObjectKey("default", f"item-{number}") for number in range(12)]  # the two highest buckets have one key each
MOVING = max(KEYS, key=lambda key: bucket_of(str(key)))  # a replica gives up its highest buckets first


@pytest.fixture
def client():
    client = FakeClient()
    client.resource(LEASE).create({"metadata": {"namespace": "default", "name": "lock"}, "spec": {}})
    for key in KEYS:
        client.resource(CONFIG_MAP).create({"metadata": {"namespace": key.namespace, "name": key.name}})
    return client


def replica(client, identity, reconcile=lambda key, context: None, *, sharded=True, clock=None, **options):
    election = LeaderElection("default/lock", CONFIG, identity, sharded=sharded)
    manager = Manager(client, name="maps", leader_election=election, http=None, clock=clock)
    manager.controller("maps", CONFIG_MAP, reconcile, **options)
    return manager


def buckets(*managers):
    return [manager.registry.get_sample_value("pysedna_shard_buckets") for manager in managers]


def test_replicas_divide_the_keys_and_take_over_from_one_that_stops(run, client):
    last = {}
    managers = [replica(client, name, lambda key, context, name=name: last.update({key: name})) for name in "abc"]
    running = [run(manager) for manager in managers]
    eventually(lambda: sorted(buckets(*managers)) == [42, 43, 43])
    eventually(lambda: len(last) == len(KEYS) and set(last.values()) == set("abc"))
    assert running[0].stop() is None
    eventually(lambda: buckets(*managers[1:]) == [64, 64] and set(last.values()) == set("bc"))


def test_a_bucket_moves_only_when_its_reconcile_has_ended(run, client):
    started, finish, log = threading.Event(), threading.Event(), []

    def slow(key, context):
        if key == MOVING:
            started.set()
            finish.wait(TIMEOUT)
            context.client.resource(CONFIG_MAP).patch(key, {"data": {"by": "a"}})
            log.append("a")

    run(replica(client, "a", slow))
    assert started.wait(TIMEOUT)
    run(second := replica(client, "b", lambda key, context: log.append("b") if key == MOVING else None))
    eventually(lambda: buckets(second) == [63])
    finish.set()
    eventually(lambda: log[:2] == ["a", "b"])


def test_tasks_follow_their_objects_and_end_before_they_start_elsewhere(run, client):
    tasks, may_end = [], threading.Event()

    def with_task(name):
        def task(obj, context):
            tasks.append(entry := (name, obj["metadata"]["name"]))
            context.stop.wait()
            if entry == ("a", MOVING.name):
                may_end.wait(TIMEOUT)
            tasks.remove(entry)

        manager = replica(client, name)
        manager.task(CONFIG_MAP, task)
        return manager

    run(with_task("a"))
    eventually(lambda: len(tasks) == len(KEYS))
    running = run(second := with_task("b"))
    eventually(lambda: buckets(second) == [63] and len(tasks) == len(KEYS))
    assert ("b", MOVING.name) not in tasks
    may_end.set()
    eventually(lambda: ("b", MOVING.name) in tasks)
    assert max(Counter(name for _, name in tasks).values()) == 1
    assert running.stop() is None
    eventually(lambda: sorted(tasks) == sorted(("a", key.name) for key in KEYS))


def test_gained_keys_are_reconciled_on_current_caches_and_selected_as_at_a_start(run, client):
    seen, network = {}, Network(client)
    client.resource(SECRET).create({"metadata": {"namespace": "default", "name": "leftover"}})
    client.resource(CONFIG_MAP).delete(MOVING)  # only the Secret leads to this key
    excluded = sorted(KEYS, key=lambda key: bucket_of(str(key)))[-2]

    def reconcile(key, context):
        seen[key] = first.informers.informer(SECRET).lister.get("default/leftover").labels.get("age")

    watches = [Watch(SECRET, lambda obj: [MOVING], [lambda event: event.old is None])]
    predicates = [lambda event: event.object.key != excluded]
    first = replica(network.client, "a", reconcile, watches=watches, predicates=predicates)
    run(first)
    eventually(lambda: len(seen) == len(KEYS) - 1)
    running = run(second := replica(client, "b"))
    eventually(lambda: buckets(first, second) == [64, 64])
    seen.clear()
    network.silence()
    client.resource(SECRET).patch("default/leftover", {"metadata": {"labels": {"age": "new"}}})
    running.stop()
    gained = {key for key in KEYS if bucket_of(str(key)) >= 64} - {excluded}
    eventually(lambda: gained <= seen.keys())
    assert {seen[key] for key in gained} == {"new"}
    assert excluded not in seen


def test_a_replica_forgets_the_objects_that_it_gives_up_and_counts_only_its_own_as_paused(run, client):
    forgotten, reconciled, first, second = [], set(), replica(client, "a"), replica(client, "b")
    client.resource(CONFIG_MAP).patch(MOVING, {"metadata": {"annotations": {"pysedna.io/paused": "true"}}})

    def note(obj, context):
        reconciled.add(obj["metadata"]["name"])

    def paused():
        return [
            each.registry.get_sample_value("pysedna_paused_objects", {"controller": "x"}) for each in (first, second)
        ]

    for manager in (first, second):
        manager.reconciler(CONFIG_MAP, note, name="x", while_paused=note, forget=forgotten.append)
    run(first)
    eventually(lambda: len(reconciled) == len(KEYS))
    assert paused()[0] == 1
    run(second)
    eventually(lambda: buckets(second) == [64] and paused() == [0, 1])
    assert sorted(forgotten) == sorted(key for key in KEYS if bucket_of(str(key)) >= 64)


def test_a_retry_of_a_key_that_has_moved_away_drops_its_failure_count(run, client):
    first, second = replica(client, "a"), replica(client, "b")
    run(first)
    run(second)
    eventually(lambda: buckets(first, second) == [64, 64])
    queues = [manager.controllers()[0].queue for manager in (first, second)]
    for queue in queues:
        queue.add_rate_limited(MOVING)
    eventually(lambda: [queue.num_requeues(MOVING) for queue in queues] == [0, 0])


def test_a_deletion_that_was_seen_while_another_replica_had_the_key_counts_as_evidence(run, client):
    def reconcile(obj, context):
        if obj["metadata"]["name"] == MOVING.name:
            context.apply_children([{"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "other"}}])

    first, secrets = replica(client, "a"), client.resource(SECRET)
    controller = first.reconciler(CONFIG_MAP, reconcile, owns=[Owns(SECRET, trusted_namespaces=["other"])])
    run(first)
    eventually(lambda: secrets.list().items)
    running = run(idle := replica(client, "b"))
    eventually(lambda: buckets(idle) == [64])
    client.resource(CONFIG_MAP).delete(MOVING)
    eventually(lambda: controller.cache.informer.lister.get(MOVING).deletion_timestamp)
    assert secrets.list().items
    running.stop()
    eventually(lambda: not secrets.list().items)


def test_objects_that_opted_in_on_one_replica_can_opt_out_on_another(run, client):
    finalized, maps, secrets = {}, client.resource(CONFIG_MAP), client.resource(SECRET)

    def reconcile(obj, context):
        context.apply_children([{"apiVersion": "v1", "kind": "Secret"}])

    def with_opt_in(name):
        manager = replica(client, name)
        manager.reconciler(
            CONFIG_MAP,
            reconcile,
            finalize=lambda obj, context: finalized.update({obj["metadata"]["name"]: name}),
            manages=lambda obj: "backup" in obj.labels,
            owns=[SECRET],
        )
        return manager

    run(first := with_opt_in("a"))
    for key in KEYS:
        maps.patch(key, {"metadata": {"labels": {"backup": "true"}}})
    eventually(lambda: len(secrets.list().items) == len(KEYS))
    run(second := with_opt_in("b"))
    eventually(lambda: buckets(first, second) == [64, 64])
    assert not finalized
    for key in KEYS:
        maps.patch(key, {"metadata": {"labels": None}})
    eventually(lambda: not any(obj.finalizers for obj in maps.list()))
    assert (len(finalized), set(finalized.values()), [*secrets.list()]) == (len(KEYS), {"a", "b"}, [])


def test_a_runnable_that_needs_a_leader_runs_on_one_replica(run, client):
    started, managers = [], [replica(client, name) for name in "ab"]
    for manager in managers:
        manager.add(SimpleNamespace(run=lambda stop, manager=manager: started.append(manager.leadership and manager)))
    running = run(managers[0])
    eventually(lambda: started)
    run(managers[1])
    eventually(lambda: buckets(*managers) == [64, 64])
    assert started == managers[:1]
    with pytest.raises(NotLeading):
        _ = managers[1].leadership
    running.stop()
    eventually(lambda: started == managers)


def test_a_replica_that_has_lost_its_share_sends_nothing_and_ends(run, client):
    contexts, finish = SimpleQueue(), threading.Event()
    manager = replica(client, "a", lambda key, context: contexts.put(context) or (finish.wait(TIMEOUT) and None))
    running = run(manager)
    context = contexts.get(timeout=TIMEOUT)
    client.resource(LEASE).patch("default/lock", {"spec": {"holderIdentity": "other"}})
    assert isinstance(running.wait(), LeadershipLost)
    with pytest.raises(NotLeading):
        context.client.resource(CONFIG_MAP).delete(MOVING)
    finish.set()


@pytest.mark.parametrize("sharded", [True, False], ids=["to shards", "to leader election"])
def test_the_switch_waits_for_the_replicas_of_the_other_mode(run, client, sharded):
    old, new, network, reads = set(), set(), Network(client), []
    running = run(replica(client, "old", lambda key, context: old.add(key), sharded=not sharded))
    eventually(lambda: len(old) == len(KEYS))
    network.before_call = lambda request: reads.append(request) if request.info.kind == "Lease" else None
    run(replica(network.client, "new", lambda key, context: new.add(key), sharded=sharded))
    eventually(lambda: len(reads) > 5)
    assert not new
    running.stop()
    eventually(lambda: len(new) == len(KEYS))


MISSING = ("missing.example.com/v1", "Route")


def test_a_replica_that_cannot_do_all_its_work_has_a_share_only_while_no_other_can(run, client):
    broken, healthy = replica(client, "new"), replica(client, "old")
    broken.controller("routes", MISSING, lambda key, context: None)
    run(broken)
    eventually(lambda: buckets(broken) == [128])
    running = run(healthy)
    eventually(lambda: buckets(broken, healthy) == [0, 128])
    running.stop()
    eventually(lambda: buckets(broken) == [128])


def test_a_stopping_replica_keeps_only_the_bucket_whose_reconcile_still_runs(run, client):
    started, finish, stop = threading.Event(), threading.Event(), threading.Event()

    def slow(key, context):
        if key == MOVING:
            started.set()
            finish.wait(TIMEOUT)

    other = replica(client, "b")
    thread = threading.Thread(target=replica(client, "a", slow).run, args=(stop,))
    thread.start()
    try:
        assert started.wait(TIMEOUT)
        run(other)
        eventually(lambda: buckets(other) == [63])
        stop.set()
        eventually(lambda: buckets(other) == [127])
    finally:
        stop.set()
        finish.set()
        thread.join()
    eventually(lambda: buckets(other) == [128])


def test_gaining_buckets_does_not_delay_the_keys_that_a_replica_has(run, client):
    def hold_lists(request):
        if request.verb == "list" and request.info.kind == "ConfigMap":
            is_listing.set()
            may_list.wait(TIMEOUT)

    seen, network, is_listing, may_list = set(), Network(client), threading.Event(), threading.Event()
    leader = run(second := replica(client, "b"))
    eventually(lambda: buckets(second) == [128])
    run(first := replica(network.client, "a", lambda key, context: seen.add(key)))
    eventually(lambda: buckets(first, second) == [64, 64] and MOVING in seen)
    network.before_call = hold_lists
    try:
        leader.stop()
        assert is_listing.wait(TIMEOUT)
        seen.clear()
        client.resource(CONFIG_MAP).patch(MOVING, {"data": {"edited": "true"}})
        eventually(lambda: MOVING in seen)
        assert buckets(first) == [64]
    finally:
        may_list.set()
    eventually(lambda: seen == {MOVING, *(key for key in KEYS if bucket_of(str(key)) < 64)})


def test_a_replica_that_is_forbidden_in_one_namespace_has_no_share(run, client):
    def forbid(request):
        if request.namespace == "kube-public":
            raise ForbiddenError("no role here")

    network, cache = Network(client), CacheOptions(namespaces=["default", "kube-public"])
    network.before_call = forbid
    run(broken := replica(network.client, "new", cache=cache))
    eventually(lambda: buckets(broken) == [128])
    run(healthy := replica(client, "old", cache=cache))
    eventually(lambda: buckets(broken, healthy) == [0, 128])


def test_a_leader_whose_caches_keep_failing_gives_up_its_buckets_and_then_ends(run, client):
    def forbid(request):
        if request.info.kind == "ConfigMap":
            raise ForbiddenError("the role was revoked")

    network, clock = Network(client), FakeClock()
    running = run(broken := replica(network.client, "a", clock=clock))
    eventually(broken.is_leader)
    run(healthy := replica(client, "b"))
    eventually(lambda: buckets(broken, healthy) == [64, 64])
    network.before_call = forbid
    broken.informers.catch_up()
    eventually(lambda: clock.advance(CONFIG.lease_duration) or healthy.is_leader())
    assert "giving up" in str(running.wait())
    eventually(lambda: buckets(healthy) == [128])


def test_an_optional_kind_that_is_not_served_costs_neither_the_lead_nor_a_new_list(run, client):
    first, second = replica(client, "a"), replica(client, "b")
    for manager in (first, second):
        manager.controller("routes", MISSING, lambda key, context: None, cache=CacheOptions(optional=True))
    running = run(first)
    eventually(first.is_leader)
    run(second)
    eventually(lambda: buckets(first, second) == [64, 64])
    assert second.informers.confirm()
    running.stop()
    eventually(second.is_leader)


def test_a_leader_whose_runnable_is_slow_to_stop_keeps_no_bucket_meanwhile(run, client):
    started, finish, stop = threading.Event(), threading.Event(), threading.Event()
    leader, other = replica(client, "a"), replica(client, "b")
    leader.add(SimpleNamespace(run=lambda stop: started.set() or finish.wait(TIMEOUT)))
    (thread := threading.Thread(target=leader.run, args=(stop,))).start()
    try:
        assert started.wait(TIMEOUT)
        run(other)
        eventually(lambda: buckets(other) == [64])
        stop.set()
        eventually(lambda: buckets(other) == [128])
        assert not other.is_leader()
    finally:
        stop.set()
        finish.set()
        thread.join()
