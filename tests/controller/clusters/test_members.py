"""A hub with threads, whose members are fake clients behind a network that the test controls."""

import asyncio
import base64
import threading
import weakref
from contextlib import contextmanager

import pytest
from prometheus_client import generate_latest

from informers import Client, ClientClosed, ForbiddenError, ObjectKey, RequestTimeout, UnauthorizedError
from pysedna import ClusterNotFound, ClusterUnavailable, LeaderElection, Manager, Watch
from pysedna.controller import Cancelled, ControllerError, DuplicateName, TemporaryError
from pysedna.controller.clusters import health, members
from pysedna.testing import FakeClient, reconcile_once, running_manager
from tests.controller.diff.previewing import preview
from tests.support.managers import LONG_LEASE, RunningManager
from tests.support.waiting import TIMEOUT, eventually

CONFIG_MAP, SECRET, OWNER = ("v1", "ConfigMap"), ("v1", "Secret"), ("v1", "ServiceAccount")
EDGE = "hub/edge"


def manifest(kind, key, **body):
    namespace, name = key.split("/")
    metadata = {"namespace": namespace, "name": name, "labels": {"member": ""}}
    return {"apiVersion": kind[0], "kind": kind[1], "metadata": metadata, **body}


def secret(key=EDGE, text="first-version"):
    return manifest(SECRET, key, data={"kubeconfig": base64.b64encode(text.encode()).decode()})


class Site:
    """A member cluster. While `hangs` contains a verb, such requests wait for their timeout or for `close`."""

    def __init__(self):
        self.client, self.hangs, self.rejects = FakeClient(), set(), False
        self.lines, self.waiting = [], threading.Semaphore(0)

    def connect(self):
        return self.client.wrap(lambda backend: Line(self, backend))


class Line:
    def __init__(self, site, backend):
        self._site, self._backend, self.closed = site, backend, threading.Event()
        site.lines.append(weakref.ref(self))

    def __getattr__(self, name):
        return getattr(self._backend, name)

    def _pass(self, verb, timeout):
        if verb in self._site.hangs:
            self._site.waiting.release()
            for _ in range(int((timeout or TIMEOUT) * 100)):
                if self.closed.wait(0.01) or verb not in self._site.hangs:
                    break
            else:
                raise RequestTimeout("timed out", address="site")
        if self.closed.is_set():
            raise ClientClosed("closed")
        if self._site.rejects:
            raise UnauthorizedError("Unauthorized")

    def raw(self, *args, **options):
        self._pass("probe", options["timeout"])
        return self._backend.raw(*args, **options)

    def call(self, request, timeout):
        self._pass(request.verb, None)
        return self._backend.call(request, timeout)

    def watch(self, request, *args, **options):
        self._pass("watch", None)
        return self._backend.watch(request, *args, **options)

    def close(self):
        self.closed.set()


class Hub:
    """Reconciles ServiceAccounts. Each one calls `act` with the member of its own name, and the outcomes are noted."""

    def __init__(self, **options):
        self.client = FakeClient(secret(), manifest(OWNER, "default/edge"))
        self.sites, self.outcomes = {"edge": Site()}, {"edge": []}
        self.edge, self.act = self.sites["edge"], lambda member: None
        self.manager = Manager(self.client, name="hub", http=None, **options)

    def add_site(self, name):
        self.sites[name], self.outcomes[name] = Site(), []
        self.client.resource(SECRET).create(secret(f"hub/{name}"))
        self.client.resource(OWNER).create(manifest(OWNER, f"default/{name}"))
        return self.sites[name]

    def reconcile(self, key, context):
        try:
            self.act(context.cluster(ObjectKey("hub", key.name)))
        except Cancelled:
            self.outcomes[key.name].append("put off")
            raise
        except Exception as error:  # noqa: BLE001 - noted, and not retried, so that only the member queues the key
            self.outcomes[key.name].append(error)
        else:
            self.outcomes[key.name].append("done")

    @contextmanager
    def running(self, connect=None, **options):
        self.controller = self.manager.controller("sites", OWNER, self.reconcile, **options)
        copies = Watch(CONFIG_MAP, lambda copy: [ObjectKey("default", copy.name)], label_selector="member")
        self.manager.clusters(
            namespaces="hub",
            label_selector="member",
            watches={self.controller: [copies]},
            connect=connect or (lambda secret: self.sites[secret.name].connect()),
        )
        with RunningManager(self.manager) as running:
            yield running

    def expect(self, outcome, name="edge"):
        """Wait until a reconcile has the outcome. Return the outcomes since the last call, except for "put off"."""
        outcomes = self.outcomes[name]
        eventually(lambda: any(each == outcome or type(each) is outcome for each in [*outcomes]), f"{name}: {outcome}")
        taken = [outcomes.pop(0) for _ in range(len(outcomes))]
        return [each for each in taken if each != "put off" or outcome == "put off"]

    def metrics(self):
        return generate_latest(self.manager.registry).decode()


@pytest.fixture
def hub():
    return Hub()


@pytest.fixture
def hasty(monkeypatch):
    for name in ("INTERVAL", "PAUSE", "RETRY"):
        monkeypatch.setattr(health, name, 0.05)
    monkeypatch.setattr(health, "CONNECT_TIMEOUT", 0.2)
    monkeypatch.setattr(health, "probe_timeout", lambda first: 0.2)


def write(member):
    member.client.resource(CONFIG_MAP).apply(manifest(CONFIG_MAP, "default/edge"), field_manager="hub")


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


def test_one_slow_request_frees_the_worker_from_all_members_that_hang(hub, monkeypatch):
    monkeypatch.setattr(health, "INTERVAL", 10 * TIMEOUT)
    monkeypatch.setattr(health, "probe_timeout", lambda first: 0.2)
    idle = hub.add_site("idle")
    with hub.running():
        hub.expect("done")
        hub.expect("done", "idle")
        hub.act, hub.edge.hangs, idle.hangs = write, {"probe", "apply"}, {"probe"}
        hub.controller.enqueue("default/edge")
        hub.expect("put off")
        eventually(
            lambda: idle.lines[0]() is None or idle.lines[0]().closed.is_set(),
            "the member without requests was probed too",
        )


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


def test_an_error_of_connect_shows_no_value_of_the_secret(hub, caplog):
    def connect(secret):
        raise ValueError(f"cannot parse {base64.b64decode(secret['data']['kubeconfig']).decode()}")

    with hub.running(connect):
        message = str(hub.expect(ClusterUnavailable)[-1])
    assert "cannot parse" in message
    assert "first-version" not in message + caplog.text


@pytest.mark.parametrize(
    ("data", "reason"),
    [({"value": "YQ=="}, "no key 'kubeconfig' (found: value)"), ({"kubeconfig": "W2E="}, "not a kubeconfig")],
)
def test_an_invalid_secret_is_explained(hub, data, reason):
    hub.client.resource(SECRET).replace(manifest(SECRET, EDGE, data=data), unconditional=True)
    with hub.running(members.from_secret):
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


def with_member(add):
    def setup(manager):
        add(manager)
        manager.clusters(namespaces="hub", label_selector="member")

    return setup


def with_function(function):
    return with_member(lambda manager: manager.controller("sites", OWNER, lambda key, context: function(context)))


def test_a_task_group_that_waits_for_a_member_is_put_off_as_a_whole(hub):
    async def reconcile(key, context):
        async def use():
            raise Cancelled("connecting")

        async with asyncio.TaskGroup() as group:
            group.create_task(use())

    with pytest.raises(Cancelled):
        reconcile_once(lambda manager: manager.controller("sites", OWNER, reconcile), hub.client, "default/edge")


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


@pytest.mark.parametrize("options", [{"namespaces": ""}, {"label_selector": ""}])
def test_not_every_secret_can_be_a_member(hub, options):
    with pytest.raises(ValueError, match="not every Secret"):
        hub.manager.clusters(**{"namespaces": "hub", "label_selector": "member"} | options)


def test_a_manager_has_one_set_of_members(hub):
    hub.manager.clusters(namespaces="hub", label_selector="member")
    with pytest.raises(DuplicateName):
        hub.manager.clusters(namespaces="hub", label_selector="other")


def test_a_preview_connects_to_no_member_and_says_so(hub, monkeypatch):
    monkeypatch.setattr(Client, "from_kubeconfig_text", lambda text: pytest.fail("connected"))
    result = preview(with_function(lambda context: write(context.cluster(EDGE))), hub.client)
    assert result.error.endswith(f"use the member cluster {EDGE}, and a preview cannot show the writes to a member")
