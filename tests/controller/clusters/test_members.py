"""How a hub follows the Secrets of its members, connects to them, and notices their failures."""

import asyncio
import base64
import itertools
import sys
import threading
from contextlib import suppress
from functools import partial

import pytest

from informers import (
    ApiError,
    Client,
    ForbiddenError,
    MalformedResponseError,
    ObjectKey,
)
from pysedna import ClusterNotFound, ClusterUnavailable, LeaderElection, Watch
from pysedna.controller import ALL_NAMESPACES, Cancelled, ControllerError, DuplicateName, TemporaryError
from pysedna.controller.clusters import health
from pysedna.controller.clusters.secret import from_secret
from pysedna.testing import FakeClient, reconcile_once, running_manager
from tests.controller.clusters.hubs import (
    CONFIG_MAP,
    EDGE,
    OWNER,
    SECRET,
    Hub,
    Line,
    manifest,
    secret,
    with_function,
    with_member,
    write,
)
from tests.controller.diff.previewing import preview
from tests.support.managers import LONG_LEASE
from tests.support.waiting import TIMEOUT, eventually
from workqueue import parallelize


@pytest.mark.parametrize(("fault", "reason"), [("hangs", "does not answer"), ("rejects", "rejects the credentials")])
def test_the_users_of_a_member_learn_when_it_fails_and_when_it_is_back(hub, hasty, fault, reason):
    with hub.running():
        hub.expect("done")
        setattr(hub.edge, fault, {"probe"})
        assert f"cluster {EDGE}: the API server {reason}" in str(hub.expect(ClusterUnavailable)[-1])
        assert f'pysedna_cluster_up{{cluster="{EDGE}"}} 0.0' in hub.metrics()
        setattr(hub.edge, fault, set())
        hub.expect("done")
        assert f'pysedna_cluster_up{{cluster="{EDGE}"}} 1.0' in hub.metrics()


@pytest.mark.parametrize(
    ("errors", "is_available"),
    [
        ({"/livez": 403}, True),
        ({"/livez": 404}, True),
        ({"/livez": 429, "/api": 429}, True),
        ({"/api": 403}, False),
        ({"/livez": 403, "/api": 403}, False),
        ({"/livez": 404, "/api": 404}, False),
    ],
    ids=["forbidden livez", "no livez", "busy", "anonymous", "expired at a proxy", "removed from a proxy"],
)
def test_a_member_is_available_only_if_it_knows_the_credentials(hub, errors, is_available):
    hub.edge.errors = {path: partial(ApiError, "no", status=status) for path, status in errors.items()}
    with hub.running():
        outcome = hub.expect("done" if is_available else ClusterUnavailable)[0]
    assert is_available or "does not know these credentials" in str(outcome)


def test_connect_is_called_again_when_a_proxy_no_longer_knows_the_token(hub, hasty):
    with hub.running():
        hub.expect("done")
        hub.edge.errors = dict.fromkeys(["/livez", "/api"], partial(ForbiddenError, "unauthenticated"))
        eventually(lambda: len(hub.edge.lines) > 1)


def test_an_outage_keeps_its_reason_until_the_cause_changes(hub, hasty):
    numbers = itertools.count()
    hub.edge.errors = {"/livez": lambda: MalformedResponseError(f"request {next(numbers)} has failed")}
    with hub.running():
        eventually(lambda: len(hub.edge.lines) > 3)
        assert {*map(str, hub.expect(ClusterUnavailable))} == {f"cluster {EDGE}: request 0 has failed"}
        hub.edge.rejects = True
        eventually(lambda: "rejects the credentials" in str(hub.outcomes["edge"]))


@pytest.mark.parametrize(("fault", "reason"), [("hangs", "connect does not return"), ("exits", "SystemExit")])
def test_a_member_whose_connect_hangs_or_exits_is_unavailable_until_it_works(hub, hasty, monkeypatch, fault, reason):
    def connect(secret):
        if not (works.wait(TIMEOUT) if fault == "hangs" else works.is_set()):
            sys.exit("no token")
        return hub.edge.connect()

    works = threading.Event()
    monkeypatch.setattr(health, "PATIENCE", 0.0 if fault == "hangs" else TIMEOUT)
    with hub.running(connect):
        assert reason in str(hub.expect(ClusterUnavailable)[0])
        works.set()
        hub.expect("done")


def test_a_list_that_does_not_end_makes_its_member_unavailable_but_goes_on(hub, monkeypatch):
    monkeypatch.setattr(health, "PATIENCE", 0.0)
    hub.edge.hangs = {"list"}
    with hub.running():
        eventually(lambda: "the list of ConfigMap has not ended" in str(hub.outcomes["edge"]))
        hub.edge.hangs = set()
        hub.expect("done")
        assert len(hub.edge.lines) == 1


def test_a_hub_follows_the_secrets_of_cluster_api():
    def connect(secret):
        asked.add(secret.key)
        return FakeClient() if secret.name.endswith("-kubeconfig") else None

    def reconcile(key, context):
        with suppress(ClusterNotFound):
            context.cluster(ObjectKey(key.namespace, "c1-ca"))
            pytest.fail("a certificate is a member")
        context.cluster(ObjectKey(key.namespace, "c1-kubeconfig"))
        served.add(key.namespace)

    def setup(manager):
        manager.controller("sites", OWNER, reconcile)
        manager.clusters(namespaces=ALL_NAMESPACES, label_selector=label, connect=connect)

    asked, served, label, client = set(), set(), "cluster.x-k8s.io/cluster-name", FakeClient()
    with running_manager(setup, client) as manager:
        for team in ("a", "b"):
            for name in ("c1-ca", "c1-etcd", "c1-proxy", "c1-sa", "c1-md-0-x7k2p", "c1-kubeconfig"):
                metadata = {"namespace": team, "name": name, "labels": {label: "c1"}}
                client.resource(SECRET).create({"metadata": metadata, "type": "cluster.x-k8s.io/secret"})
            client.resource(OWNER).create(manifest(OWNER, f"{team}/c1"))
        eventually(lambda: served == {"a", "b"} and len(asked) == 12)
        [family] = [each for each in manager.registry.collect() if each.name == "pysedna_cluster_up"]
        assert {each.labels["cluster"] for each in family.samples} == {"a/c1-kubeconfig", "b/c1-kubeconfig"}


def test_a_secret_that_was_no_member_is_asked_about_again_when_it_changes(hub):
    with hub.running(lambda secret: hub.edge.connect() if secret.annotations else None):
        assert "no member" in str(hub.expect(ClusterNotFound)[0])
        hub.client.resource(SECRET).patch(EDGE, {"metadata": {"annotations": {"ready": ""}}})
        hub.expect("done")


def test_a_member_that_connects_queues_only_its_own_users(hub):
    def leaves_others_alone(name):
        hub.outcomes["edge"].clear()
        hub.add_site(name)
        hub.expect("done", name)
        eventually(lambda: not hub.controller.status().active and not len(hub.controller.queue))
        return not hub.outcomes["edge"]

    with hub.running():
        hub.expect("done")
        assert any(leaves_others_alone(f"site-{number}") for number in range(10))  # the start queues all keys too


def test_an_aborted_write_says_that_it_may_have_been_applied(hub):
    def act(member):
        try:
            write(member)
        except Cancelled as error:
            flags.append(error.maybe_applied)
            with pytest.raises(Cancelled) as unsent:
                write(member)
            flags.append(unsent.value.maybe_applied)

    flags, hub.act, hub.edge.hangs = [], act, {"apply"}
    with hub.running():
        assert hub.edge.waiting.acquire(timeout=TIMEOUT)
        hub.client.resource(SECRET).delete(EDGE)
        eventually(lambda: len(flags) == 2)
    assert flags == [True, False]


def test_a_single_reconcile_can_use_the_lister_of_a_member(hub):
    def setup(manager):
        controller = manager.controller("sites", OWNER, reconcile)
        copies = Watch(CONFIG_MAP, lambda copy: [])
        manager.clusters(namespaces="hub", label_selector="member", watches={controller: [copies]})

    def reconcile(key, context):
        seen.extend(context.cluster(EDGE).lister(CONFIG_MAP).keys())

    seen = []
    reconcile_once(setup, hub.client, "default/edge", clusters={EDGE: FakeClient(manifest(CONFIG_MAP, "default/a"))})
    assert seen == [ObjectKey("default", "a")]


def test_one_failed_probe_makes_no_object_fail(hub, hasty, monkeypatch):
    monkeypatch.setattr(health, "CONNECT_TIMEOUT", TIMEOUT)
    with hub.running():
        hub.expect("done")
        hub.edge.hangs = {"probe"}
        eventually(lambda: len(hub.edge.lines) == 2, "a second connection")
        hub.controller.enqueue("default/edge")
        assert hub.expect("put off")
        hub.edge.hangs = set()
        assert set(hub.expect("done")) == {"done"}


def test_a_slow_first_list_only_puts_reconciles_off(hub, hasty):
    hub.edge.hangs = {"list", "watch"}
    with hub.running():
        assert hub.edge.waiting.acquire(timeout=TIMEOUT)
        hub.expect("put off")
        hub.controller.enqueue("default/edge")
        eventually(lambda: hub.outcomes["edge"])
        assert set(hub.outcomes["edge"]) == {"put off"}
        hub.edge.hangs = set()
        assert set(hub.expect("done")) == {"done"}


@pytest.mark.kube
def test_a_member_that_may_list_but_not_watch_is_never_available(hub, control_plane):
    user = control_plane.add_user("lister", rules=[{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]}])
    with hub.running(lambda secret: Client.from_kubeconfig(user.kubeconfig)):
        assert "cannot watch ConfigMap" in str(hub.expect(ClusterUnavailable)[0])


def test_a_forbidden_watch_is_named(hub):
    hub.edge.client.fail_next("*", "ConfigMap", ForbiddenError("not for you"), times=10**6)
    with hub.running():
        assert "cannot watch ConfigMap: not for you" in str(hub.expect(ClusterUnavailable)[0])


def test_a_rotation_during_a_request_repeats_the_reconcile_without_a_failure(hub):
    hub.act, hub.edge.hangs = write, {"apply"}
    with hub.running():
        assert hub.edge.waiting.acquire(timeout=TIMEOUT)
        hub.client.resource(SECRET).replace(secret(text="second-version"), unconditional=True)
        assert hub.edge.waiting.acquire(timeout=TIMEOUT)
        hub.edge.hangs = set()
        assert set(hub.expect("done")) == {"done"}
        assert f'informer_synced{{name="cluster {EDGE}: v1 ConfigMap with labels member"}} 1.0' in hub.metrics()


def test_a_change_of_the_secrets_metadata_keeps_the_connection(hub):
    with hub.running():
        hub.expect("done")
        hub.client.resource(SECRET).patch(EDGE, {"metadata": {"annotations": {"a": "b"}}})
        hub.add_site("later")
        hub.expect("done", "later")
        assert len(hub.edge.lines) == 1


@pytest.mark.usefixtures("no_garbage_collector")
@pytest.mark.parametrize("cause", ["rotation", "failed probe"])
def test_a_closed_connection_is_freed_without_the_garbage_collector(hub, hasty, cause):
    with hub.running():
        hub.expect("done")
        if cause == "failed probe":
            hub.edge.rejects = True
        else:
            hub.client.resource(SECRET).replace(secret(text="second-version"), unconditional=True)
        eventually(lambda: hub.edge.lines[0]() is None, "the first connection is freed")


@pytest.mark.usefixtures("no_garbage_collector")
@pytest.mark.parametrize("is_async", [False, True], ids=["def", "async def"])
def test_a_failed_reconcile_does_not_keep_a_closed_connection_alive(hub, is_async):
    def fail(key, context):
        member = context.cluster(EDGE)
        hub.outcomes["edge"].append("done")
        raise TemporaryError(f"{member.client.server} is not ready")

    async def fail_async(key, context):
        fail(key, context)

    hub.reconcile = fail_async if is_async else fail
    with hub.running():
        hub.expect("done")
        hub.client.resource(SECRET).replace(secret(text="second-version"), unconditional=True)
        eventually(lambda: hub.edge.lines[0]() is None, "the first connection is freed")


def test_a_removed_member_differs_from_an_unavailable_one_and_leaves_no_metrics(hub):
    with hub.running():
        hub.expect("done")
        hub.client.resource(SECRET).delete(EDGE)
        hub.expect(ClusterNotFound)
        assert EDGE not in hub.metrics()
        hub.client.resource(SECRET).create(secret())
        hub.expect("done")


def test_a_slow_request_to_a_member_that_hangs_is_aborted_before_the_next_regular_probe(hub, monkeypatch):
    monkeypatch.setattr(health, "INTERVAL", 10 * TIMEOUT)
    monkeypatch.setattr(health, "PROBE_TIMEOUT", 0.2)
    monkeypatch.setattr(health, "SLOW_REQUEST", 0.0)
    with hub.running():
        hub.expect("done")
        hub.act, hub.edge.hangs = write, {"probe", "apply"}
        hub.controller.enqueue("default/edge")
        hub.expect("put off")


def test_a_slow_request_to_a_member_that_answers_its_probes_is_left_alone(hub, monkeypatch):
    monkeypatch.setattr(health, "SLOW_REQUEST", 0.0)
    monkeypatch.setattr(health, "HURRIED_INTERVAL", 0.01)
    probes = []
    monkeypatch.setattr(Line, "raw", lambda *args, **options: probes.append(1))
    hub.act, hub.edge.hangs = write, {"apply"}
    with hub.running():
        eventually(lambda: len(probes) > 5)
        hub.edge.hangs = set()
        hub.expect("done")
        assert len(hub.edge.lines) == 1


def test_a_stop_gives_up_a_request_that_hangs(hub):
    hub.act, hub.edge.hangs = write, {"apply"}
    with hub.running():  # the manager would raise ShutdownTimeout
        assert hub.edge.waiting.acquire(timeout=TIMEOUT)
    assert hub.outcomes["edge"][-1] == "put off"
    eventually(lambda: not any(EDGE in thread.name for thread in threading.enumerate()), "the threads have ended")


def test_a_running_reconcile_can_still_write_to_its_member_during_a_stop(hub):
    def act(member):
        has_begun.set()
        member.stop.wait(TIMEOUT)
        write(member)

    hub.act, has_begun = act, threading.Event()
    with hub.running():
        assert has_begun.wait(TIMEOUT)
    assert hub.outcomes["edge"][-1] == "done"


def test_a_change_in_a_member_queues_its_key_and_is_read_from_the_cache(hub):
    seen = []
    hub.act = lambda member: seen.extend(member.list(CONFIG_MAP, label_selector={"member": ""}))
    with hub.running():
        hub.expect("done")
        hub.edge.client.clear_actions()
        hub.edge.client.resource(CONFIG_MAP).create(manifest(CONFIG_MAP, "default/edge"))
        eventually(lambda: seen)
        assert not [action for action in hub.edge.client.actions if action.verb == "list"]


def test_a_reconcile_sees_the_writes_of_its_predecessor_even_if_the_cache_lags(hub, monkeypatch):
    def act(member):
        seen.append(len(member.list(CONFIG_MAP, label_selector="member")))
        write(member)

    seen = []
    with hub.running():
        hub.expect("done")
        monkeypatch.setattr("informers.cache.reflector.Reflector._deliver", lambda *args: None)
        hub.act = act
        for _ in range(2):
            hub.controller.enqueue("default/edge")
            count = len(seen)
            eventually(lambda: len(seen) > count and not hub.controller.status().active)  # noqa: B023
    assert seen[0] == 0
    assert set(seen[1:]) == {1}


def test_an_error_of_a_member_names_the_member(hub):
    hub.edge.client.fail_next("patch", "ConfigMap", ForbiddenError("no"))
    hub.act = write
    with hub.running():
        assert str(hub.expect(ForbiddenError)[0]).startswith(f"cluster {EDGE}: no [403")


def test_an_error_of_connect_is_quoted_only_in_the_log_and_without_values_of_the_secret(hub, caplog):
    def connect(secret):
        raise ValueError(f"cannot parse {base64.b64decode(secret['data']['kubeconfig']).decode()}")

    with hub.running(connect):
        message = str(hub.expect(ClusterUnavailable)[-1])
    assert ("ValueError" in message, "cannot parse" in message, "cannot parse" in caplog.text) == (True, False, True)
    assert "first-version" not in message + caplog.text


@pytest.mark.parametrize(
    ("data", "reason"),
    [({"value": "YQ=="}, "no key 'kubeconfig' (found: value)"), ({"kubeconfig": "W2E="}, "not a kubeconfig")],
)
def test_an_invalid_secret_is_explained(hub, data, reason):
    hub.client.resource(SECRET).replace(manifest(SECRET, EDGE, data=data), unconditional=True)
    with hub.running(from_secret):
        assert reason in str(hub.expect(ClusterUnavailable)[-1])


def test_a_standby_connects_only_for_a_controller_of_every_replica_and_anew_when_it_is_elected():
    hub = Hub(leader_election=LeaderElection("default/lock", LONG_LEASE))
    unused, leases = hub.add_site("unused"), hub.client.resource("coordination.k8s.io/v1", "Lease")
    hub.client.resource(OWNER).delete("default/unused")
    spec = {"holderIdentity": "other", "leaseDurationSeconds": 3600}
    leases.create({"metadata": {"namespace": "default", "name": "lock"}, "spec": spec})
    with hub.running(needs_leadership=False):
        hub.expect("done")
        assert (len(hub.edge.lines), len(unused.lines)) == (1, 0)
        leases.patch("default/lock", {"spec": {"holderIdentity": ""}})
        eventually(lambda: (len(hub.edge.lines), len(unused.lines)) == (2, 1))


def in_threads(obj, context):
    parallelize(2, 2, lambda piece: wait_for_a_member())


async def in_tasks(obj, context):
    async with asyncio.TaskGroup() as group:
        group.create_task(asyncio.to_thread(wait_for_a_member))


def wait_for_a_member():
    raise Cancelled("connecting")


@pytest.mark.parametrize("function", [in_threads, in_tasks])
@pytest.mark.parametrize("add", ["controller", "reconciler"])
def test_a_group_that_waits_for_a_member_is_put_off_as_a_whole(function, add):
    def setup(manager):
        if add == "controller":
            manager.controller("sites", site, function)
        else:
            manager.reconciler(site, function, add_on=False)

    site = ("example.com/v1", "Site")
    client = FakeClient(manifest(site, "default/edge"))
    with pytest.raises(Cancelled):
        reconcile_once(setup, client, "default/edge")
    assert not client.stored(*site)[0].get("status", {}).get("conditions")


def test_a_task_starts_again_after_its_member_was_connecting_or_got_a_new_connection(hub, monkeypatch):
    def task(obj, context):
        member = context.cluster(EDGE)
        entered.append(member)
        while not context.stop.wait(0.01):
            write(member)

    monkeypatch.setattr("pysedna.controller.tasks._FIRST_DELAY", 0.01)
    setup, entered = with_member(lambda manager: manager.task(OWNER, task)), []
    with running_manager(setup, hub.client, clusters={EDGE: FakeClient()}):
        eventually(lambda: entered)
        hub.client.resource(SECRET).replace(secret(text="second-version"), unconditional=True)
        eventually(lambda: len(entered) == 2)


@pytest.mark.parametrize(
    ("function", "error", "message"),
    [
        (lambda context: context.cluster("hub/other"), ClusterNotFound, "no Secret of this name has the label member"),
        (lambda context: context.cluster("edge"), ValueError, "expected the key of a Secret in hub, got 'edge'"),
        (
            lambda context: context.cluster(EDGE).apply_children([]),
            ControllerError,
            "only in the manager",
        ),
    ],
)
def test_a_wrong_use_of_a_member_is_explained(hub, function, error, message):
    with pytest.raises(error, match=message):
        reconcile_once(with_function(function), hub.client, "default/edge", clusters={EDGE: FakeClient()})


def test_a_member_without_a_stand_in_is_unavailable_in_a_single_reconcile(hub):
    with pytest.raises(ClusterUnavailable, match="no stand-in"):
        reconcile_once(with_function(lambda context: context.cluster(EDGE)), hub.client, "default/edge")


def test_not_every_secret_can_be_a_member(hub):
    with pytest.raises(ValueError, match="not every Secret"):
        hub.manager.clusters(namespaces="hub", label_selector="")


def test_a_manager_has_one_set_of_members(hub):
    hub.manager.clusters(namespaces="hub", label_selector="member")
    with pytest.raises(DuplicateName):
        hub.manager.clusters(namespaces="hub", label_selector="other")


def test_a_preview_connects_to_no_member_and_says_so(hub, monkeypatch):
    monkeypatch.setattr(Client, "from_kubeconfig_text", lambda text: pytest.fail("connected"))
    result = preview(with_function(lambda context: write(context.cluster(EDGE))), hub.client)
    assert result.error.endswith(f"use the member cluster {EDGE}, and a preview cannot show the writes to a member")
