"""A Lease on the real API server changes hands between client-go's elector and ours, and survives administrators.

The candidates are processes; their log is checked by the judge of `tests/leaderelection`.
"""

import json
import secrets
import shutil
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from examples.network_partition.candidate import Options
from examples.network_partition.log import PATIENCE, Log, Reader
from examples.network_partition.process import Process
from informers import NotFoundError, ObjectKey
from leaderelection import Config
from pysedna.testing import ControlPlane, install_webhooks
from pysedna.testing.control_plane.users import User
from tests.kube.serving_certificate import serving_certificate
from tests.leaderelection.election_runs.judge import judge
from tests.leaderelection.election_runs.play import expect_leader_among

pytestmark = [pytest.mark.kube, pytest.mark.slow, pytest.mark.timeout(900)]  # the first build compiles client-go

CONFIG = Config(lease_duration=6, renew_deadline=2.5, retry_period=0.5)  # client-go's margin is 2 s
WEBHOOK = ("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration")
LEASE = ("coordination.k8s.io/v1", "Lease")
OURS, CLIENT_GO = "ours", "client-go"


class Election:
    """One Lease, the processes that compete for it, and their log. A context manager that ends the processes."""

    def __init__(self, plane: ControlPlane, key: ObjectKey, folder: Path, client_go: Path) -> None:
        folder.mkdir()
        self.key = key
        self._plane = plane
        self._client_go = client_go
        self._path = folder / "log"
        self._server, self._driver = Log(self._path, "server"), Log(self._path, "driver")
        self.log = Reader(self._path)
        self._processes: list[Process] = []
        self._stack = ExitStack()

    def __enter__(self) -> Election:
        leases = self._plane.client.resource(LEASE)
        lease = leases.create({"metadata": {"namespace": self.key.namespace, "name": self.key.name}})
        only = f"metadata.name={self.key.name}"
        watch = leases.watch(namespace=self.key.namespace, field_selector=only, resource_version=lease.resource_version)
        follower = threading.Thread(target=self._follow, args=(watch,), name="lease follower")
        follower.start()
        self._server.note_stalls()
        self._stack.callback(self._driver.close)
        self._stack.callback(self._server.close)
        self._stack.callback(follower.join)
        self._stack.callback(watch.close)
        return self

    def __exit__(self, *error: object) -> None:
        for process in self._processes:
            process.end()
        self._stack.close()

    def _follow(self, watch: Any) -> None:
        for event in watch:
            spec = event.object.get("spec") or {}
            what = "deleted" if event.type == "DELETED" else "stored"
            if event.type != "BOOKMARK":
                self._server(what, spec.get("leaseTransitions") or 0, spec.get("holderIdentity") or "")

    def start(self, kind: str, *, release: bool = True, kubeconfig: str = "") -> Process:
        """Start a candidate."""
        name = f"{kind}-{len(self._processes) + 1}"
        kubeconfig = kubeconfig or self._plane.kubeconfig
        if kind == OURS:
            command = Options(str(self._path), name, kubeconfig, str(self.key), asdict(CONFIG)).command()
        else:
            flags = {
                "log": self._path,
                "identity": name,
                "kubeconfig": kubeconfig,
                "namespace": self.key.namespace,
                "lease": self.key.name,
                "lease-duration": f"{CONFIG.lease_duration}s",
                "renew-deadline": f"{CONFIG.renew_deadline}s",
                "retry-period": f"{CONFIG.retry_period}s",
                "request-timeout": f"{CONFIG.attempt_timeout}s",
                "release": json.dumps(release),
            }
            command = [str(self._client_go), *(f"--{flag}={value}" for flag, value in flags.items())]
        self._processes.append(Process(name, command, self._path))
        return self._processes[-1]

    def start_pair(self, leader: str, standby: str, **options: Any) -> tuple[Process, Process]:
        """Start a candidate, and another one when it leads. Return them when the second one knows the leader."""
        first = self.start(leader, **options)
        self.log.wait_for("act", first.name)
        second = self.start(standby, release=options.get("release", True))
        self.log.wait_for("saw", second.name)
        return first, second

    def kubectl(self, *arguments: str) -> None:
        """Run kubectl in the namespace of the Lease."""
        if shutil.which("kubectl") is None:
            pytest.skip("no kubectl on the PATH")
        command = ["kubectl", "--kubeconfig", self._plane.kubeconfig, "--namespace", self.key.namespace, *arguments]
        subprocess.run(command, check=True, capture_output=True, timeout=PATIENCE)

    def expect(self, *processes: Process) -> None:
        """One of these must lead within the documented time from now on. Wait until it does."""
        expect_leader_among([process.name for process in processes], self._driver, self.log)

    def let_renew(self) -> None:
        """Wait until the Lease was renewed a few times, so that all processes have had time to react."""
        self.log.wait_for("stored", seen=len(self.log.entries()), count=5)

    def verdict(self) -> dict[str, list[str]]:
        theirs = [process.name for process in self._processes if process.name.startswith(CLIENT_GO)]
        return judge(self.log.entries(), CONFIG, client_go=theirs)


def after_release(old: str, new: str, election: Election) -> None:
    first, second = election.start_pair(old, new)
    first.end()
    election.expect(second)


def after_a_kill(old: str, new: str, election: Election) -> None:
    first, second = election.start_pair(old, new)
    first.kill()
    election.expect(second)


def after_a_freeze(old: str, new: str, election: Election) -> None:
    # client-go may release the Lease of the *next* leader if it wakes up in the middle of a renewal
    first, second = election.start_pair(old, new, release=False)
    first.freeze()
    election.expect(second)
    first.thaw()
    election.let_renew()


def after_a_deletion(election: Election) -> None:
    pair = election.start_pair(OURS, OURS)
    election.kubectl("delete", "lease", election.key.name)
    election.log.wait_for("deleted")
    election.expect(*pair)
    election.let_renew()


def with_wall_clocks_moved(election: Election) -> None:
    first, second = election.start_pair(OURS, OURS)
    first.say("clock -3600")
    second.say("clock 3600")
    election.let_renew()
    first.kill()
    election.expect(second)


def when_refused(kubeconfig: str, refuse: Callable[[], object], election: Election) -> None:
    _, second = election.start_pair(OURS, CLIENT_GO, kubeconfig=kubeconfig)
    refuse()
    election.expect(second)


@pytest.fixture
def own_namespace(control_plane: ControlPlane) -> Iterator[str]:
    """A namespace for the Leases. A webhook of the same name is removed with it."""
    name = f"elections-{secrets.token_hex(4)}"
    namespaces = control_plane.client.resource("v1", "Namespace")
    namespaces.create({"metadata": {"name": name}})
    yield name
    with suppress(NotFoundError):
        control_plane.client.resource(WEBHOOK).delete(name)
    namespaces.delete(name)


def forbid(plane: ControlPlane, namespace: str, user: str) -> None:
    """Take the user's rights away, so that it gets 403."""
    plane.client.resource("rbac.authorization.k8s.io/v1", "RoleBinding").delete(ObjectKey(namespace, user))


def throttle(plane: ControlPlane, namespace: str, user: User, webhook: str) -> None:
    """Let the API server answer 429 when the user writes a Lease."""
    hook = {
        "name": "throttle.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        "matchConditions": [{"name": "user", "expression": f"request.userInfo.username == '{user.name}'"}],
        "rules": [
            {
                "apiGroups": ["coordination.k8s.io"],
                "apiVersions": ["v1"],
                "resources": ["leases"],
                "operations": ["*"],
            }
        ],
        "clientConfig": {"service": {"namespace": "default", "name": "any"}},
    }
    configuration = {"apiVersion": WEBHOOK[0], "kind": WEBHOOK[1], "metadata": {"name": namespace}, "webhooks": [hook]}
    install_webhooks(plane.client, [configuration], url=webhook, authority=serving_certificate(plane)[0].read_bytes())


def test_leaders_never_overlap_and_failover_is_in_time(
    control_plane: ControlPlane,
    own_namespace: str,
    refusing_webhook: str,
    build_program: Callable[..., Path],
    tmp_path: Path,
) -> None:
    client_go = build_program("build", package="./elector")
    rules = [{"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["*"]}]
    forbidden, throttled = (
        control_plane.add_user(name, rules=rules, namespace=own_namespace) for name in ("forbidden", "throttled")
    )
    refusals = {
        "403": (forbidden, partial(forbid, control_plane, own_namespace, "forbidden")),
        "429": (throttled, partial(throttle, control_plane, own_namespace, throttled, refusing_webhook)),
    }
    scenarios: dict[str, Callable[[Election], None]] = {
        f"{old}-{fault.__name__.replace('_', '-')}": partial(fault, old, new)
        for fault in (after_release, after_a_kill, after_a_freeze)
        for old, new in ((OURS, CLIENT_GO), (CLIENT_GO, OURS))
    }
    scenarios |= {name: partial(when_refused, user.kubeconfig, refuse) for name, (user, refuse) in refusals.items()}
    scenarios |= {"deletion": after_a_deletion, "wall-clocks": with_wall_clocks_moved}

    def play(name: str) -> dict[str, list[str]]:
        key = ObjectKey(own_namespace, name)
        with Election(control_plane, key, tmp_path / name, client_go) as election:
            scenarios[name](election)
        return election.verdict()

    with ThreadPoolExecutor(5) as pool:
        broken = dict(zip(scenarios, pool.map(play, scenarios), strict=True))
    assert broken == {name: {} for name in scenarios}
