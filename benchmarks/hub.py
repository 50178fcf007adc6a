"""A hub with 500 members: how fast it connects, what idle members cost, and whether bad members delay the others."""

import base64
import os
import re
import socket
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from api_servers import api_servers
from load_balancer import load_balancer
from process import TIMEOUT, Process
from programs import PEERS
from report import Figures, Table
from setting import Setting

from informers import AlreadyExistsError, Json

CONFIG_MAP, SECRET = ("v1", "ConfigMap"), ("v1", "Secret")
WEBHOOKS, LEASE = (
    ("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"),
    ("coordination.k8s.io/v1", "Lease"),
)
MEMBERS, ORDERS, HANGING = 500, 20, 10
IDLE_SECONDS = 30.0

ABOUT = """
A hub with four workers and leader election runs under `pysedna run`. Each of its {members} members is a Secret that
leads to the one API server, which shares the cores with the hub. Each member caches {orders} ConfigMaps, and each of
{orders} objects of the hub uses all members. A row fails if the hub loses its Lease.

- *Two cores* and *one core*: the time from the election until all members are available, and how many were dropped
  on the way. Then the share of a core, the memory and the open files of the idle hub, and the time to connect again
  after all Secrets have changed.
- *Gateway restarts*: haproxy closes the connections of all members at once, and the hub has one core.
- *Dead members*: the time from the election until one healthy member is available, behind {members} that accept a
  connection and never answer.
- *Writes that hang*: {hanging} members answer their probes, but an admission webhook never answers for the
  {orders} edited objects of each. The longest wait of an edit for a healthy member, before and after the first timeout.
"""


def compare(setting: Setting) -> Table:
    """Measure each situation with a new hub."""
    count = setting.size(MEMBERS)
    table = Table("A hub", ABOUT.format(members=count, orders=ORDERS, hanging=HANGING))
    fleet = Fleet(setting)
    rows = {
        "two cores": partial(connect, fleet, count, cores=2),
        "one core": partial(connect, fleet, count, cores=1),
        "gateway restarts": partial(behind_restarting_gateway, fleet, count),
        "dead members": partial(behind_dead_members, fleet, count),
        "writes that hang": partial(beside_hanging_writes, fleet),
    }
    table.measure(rows, setting.rounds)
    return table


class Fleet:
    """The objects of a hub in the cluster of `setting`, and the hub's process."""

    def __init__(self, setting: Setting) -> None:
        self.setting, self.client = setting, setting.cluster.client
        for name in ("members", "orders", "watched", "unwatched"):
            self.client.resource("v1", "Namespace").create({"metadata": {"name": name}})
        for number in range(ORDERS):
            metadata = {"namespace": "watched", "name": f"order-{number}"}
            self.client.resource(CONFIG_MAP).create({"metadata": metadata, "data": {"value": "0"}})
        rules = [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]}]
        self.good, self.bad = (
            Path(setting.cluster.add_user(name, rules=rules).kubeconfig).read_text() for name in "gb"
        )

    def clear(self) -> None:
        """Remove all members and orders."""
        self.client.resource(SECRET).delete_collection(namespace="members")
        self.client.resource(CONFIG_MAP).delete_collection(namespace="orders")

    def set_members(self, names: Sequence[str], kubeconfig: str) -> None:
        """Add members, or change their Secrets."""
        data = {"kubeconfig": base64.b64encode(kubeconfig.encode()).decode()}
        for name in names:
            self._apply(SECRET, {"namespace": "members", "name": name, "labels": {"member": ""}}, data=data)

    def order(self, name: str, members: Sequence[str], namespace: str, value: str = "0") -> None:
        """Ask the hub for a copy in `namespace` of each member."""
        data = {"members": " ".join(members), "namespace": namespace, "value": value}
        self._apply(CONFIG_MAP, {"namespace": "orders", "name": name}, data=data)

    def _apply(self, kind: tuple[str, str], metadata: Json, **fields: object) -> None:
        self.client.resource(kind).apply({"metadata": metadata, **fields}, field_manager="benchmark", force=True)

    @contextmanager
    def elected_hub(self, cores: int = 2) -> Iterator[Process]:
        """Start a hub, and let it have the Lease once it is idle."""
        leases, key = self.client.resource(LEASE), "default/hub"
        with suppress(AlreadyExistsError):
            leases.create({"metadata": {"namespace": "default", "name": "hub"}})
        leases.patch(key, {"spec": {"holderIdentity": "nobody", "leaseDurationSeconds": 3600}})
        options = ("--leader-elect", "--lease-name=hub", "--lease-namespace=default", "--log-level=info", "--http=")
        command = self.setting.programs.operator(PEERS / "ours_hub.py", "", *options)
        allowed = ",".join(map(str, sorted(os.sched_getaffinity(0))[:cores]))
        with Process(["taskset", "--cpu-list", allowed, *command], self.setting.cluster.kubeconfig) as hub:
            hub.wait_until(lambda: "is running" in hub.log(), "it had started")
            hub.wait_until_idle()
            leases.patch(key, {"spec": {"holderIdentity": ""}})
            leases.wait_until(key, lambda lease: bool(lease and lease["spec"].get("holderIdentity")), TIMEOUT)
            yield hub


def seconds_until(hub: Process, condition: Callable[[], bool], what: str) -> float:
    """Return how long it takes from now until `condition` holds."""
    began = time.monotonic()
    hub.wait_until(condition, what)
    return time.monotonic() - began


def connect(fleet: Fleet, count: int, *, cores: int) -> Figures:
    """Elect a hub with healthy members, let it rest, and then change all Secrets."""
    names = [f"member-{number}" for number in range(count)]
    fleet.clear()
    fleet.set_members(names, fleet.good)
    for number in range(ORDERS):
        fleet.order(f"order-{number}", names, "watched")
    with fleet.elected_hub(cores) as hub:
        connecting = seconds_until(hub, lambda: hub.log().count("connected to") >= count, "all members had connected")
        window = 0.1 if fleet.setting.quick else IDLE_SECONDS
        time.sleep(window / 3)  # the last reconciles end
        before = hub.cpu()
        time.sleep(window)
        idle = {
            "idle, % of a core": 100 * (hub.cpu() - before) / window,
            "MB": hub.peak_mb(),
            "files": hub.open_files(),
        }
        began = time.monotonic()
        fleet.set_members(names, f"{fleet.good}\n")
        hub.wait_until(lambda: hub.log().count("connected to") >= 2 * count, "all members had connected again")
        return {"connect, s": connecting, "dropped": dropped(hub), **idle, "all rotate, s": time.monotonic() - began}


def dropped(hub: Process) -> int:
    """Return how often the hub has given up a member's connection."""
    return len(re.findall("connecting again|unavailable:", hub.log()))


def behind_restarting_gateway(fleet: Fleet, count: int) -> Figures:
    """Cut the connections of all members, which makes their watches and probes connect again."""
    setting = fleet.setting
    fleet.clear()
    with (
        api_servers(setting.cluster, 1) as servers,
        load_balancer(setting.programs.haproxy, setting.cluster, servers) as gateway,
    ):
        fleet.set_members([f"member-{number}" for number in range(count)], through(gateway.port, fleet.good))
        with fleet.elected_hub(cores=1) as hub:
            hub.wait_until(lambda: hub.log().count("connected to") >= count, "all members had connected")
            gateway.cut_connections()
            end = time.monotonic() + (0.1 if setting.quick else IDLE_SECONDS)
            hub.wait_until(lambda: time.monotonic() > end, "its members had been probed again")
            return {"dropped": dropped(hub)}


def through(port: int, kubeconfig: str) -> str:
    """Return the text of a kubeconfig with another port of the server."""
    return re.sub(r"https://127\.0\.0\.1:\d+", f"https://127.0.0.1:{port}", kubeconfig)


def behind_dead_members(fleet: Fleet, count: int) -> Figures:
    """Elect a hub whose only healthy member is the last in line."""
    fleet.clear()
    with socket.create_server(("127.0.0.1", 0), backlog=2 * count) as silent:
        dead = through(silent.getsockname()[1], fleet.good)
        fleet.set_members([f"dead-{number}" for number in range(count)], dead)
        fleet.set_members(["healthy"], fleet.good)
        with fleet.elected_hub() as hub:
            return {"connect, s": seconds_until(hub, lambda: "connected to" in hub.log(), "a member had connected")}


def beside_hanging_writes(fleet: Fleet) -> Figures:
    """Edit the objects of members whose writes hang, and meanwhile an object of a healthy member, again and again."""
    names, copies = [f"bad-{number}" for number in range(HANGING)], fleet.client.resource(CONFIG_MAP)
    fleet.clear()
    fleet.set_members(names, fleet.bad)
    fleet.set_members(["healthy"], fleet.good)

    def edit() -> float:
        fleet.order("healthy", ["healthy"], "unwatched", value := str(time.monotonic()))
        began = time.monotonic()
        copies.wait_until("unwatched/healthy", lambda copy: bool(copy and copy["data"]["value"] == value), TIMEOUT)
        return time.monotonic() - began

    with dead_webhook(fleet, seconds=2 if fleet.setting.quick else 30), fleet.elected_hub() as hub:
        hub.wait_until(lambda: hub.log().count("connected to") > HANGING, "all members had connected")
        for name in names:
            for number in range(ORDERS):
                fleet.order(f"{name}-{number}", [name], "unwatched")
        before, after = [edit()], []
        while "hang, for example" not in hub.log() and hub.is_running():
            before.append(edit())
            time.sleep(0.5)
        for _ in range(fleet.setting.size(120)):
            after.append(edit())
            time.sleep(0.5)
    return {"edit before the timeout, s": max(before), "edit after it, s": max(after)}


@contextmanager
def dead_webhook(fleet: Fleet, seconds: int) -> Iterator[None]:
    """Let the writes of the user in `fleet.bad` wait for a webhook that never answers."""
    with socket.create_server(("127.0.0.1", 0), backlog=1024) as silent:
        webhook = {
            "name": "dead.example.com",
            "clientConfig": {"url": f"https://127.0.0.1:{silent.getsockname()[1]}"},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"], "operations": ["*"]}],
            "matchConditions": [{"name": "bad", "expression": "request.userInfo.username.endsWith(':b')"}],
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "timeoutSeconds": seconds,
        }
        fleet.client.resource(WEBHOOKS).create({"metadata": {"name": "dead"}, "webhooks": [webhook]})
        try:
            yield
        finally:
            fleet.client.resource(WEBHOOKS).delete("dead")
