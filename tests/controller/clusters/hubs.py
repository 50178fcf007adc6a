"""A hub with threads, whose members are fake clients behind a network that the test controls."""

import base64
import threading
import weakref
from contextlib import contextmanager

from prometheus_client import generate_latest

from informers import ConnectionReset, ObjectKey, RequestTimeout, UnauthorizedError
from pysedna import Manager, Watch
from pysedna.controller import Cancelled
from pysedna.testing import FakeClient
from tests.support.managers import RunningManager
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
        self.errors = {}  # what the path of a probe raises, or a verb in a namespace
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
            raise ConnectionReset("closed", maybe_applied=verb == "apply")
        if self._site.rejects:
            raise UnauthorizedError("Unauthorized")

    def raw(self, *args, **options):
        self._pass("probe", options["timeout"])
        if make_error := self._site.errors.get(args[1]):
            raise make_error()
        return self._backend.raw(*args, **options)

    def call(self, request, timeout):
        self._pass(request.verb, None)
        if make_error := self._site.errors.get((request.verb, request.namespace)):
            raise make_error()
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
    def running(self, connect=None, max_bytes=1 << 20, **options):
        self.controller = self.manager.controller("sites", OWNER, self.reconcile, **options)
        copies = Watch(CONFIG_MAP, lambda copy: [ObjectKey("default", copy.name)], label_selector="member")
        self.manager.clusters(
            namespaces="hub",
            label_selector="member",
            watches={self.controller: [copies]},
            max_bytes=max_bytes,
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


def write(member):
    member.client.resource(CONFIG_MAP).apply(manifest(CONFIG_MAP, "default/edge"), field_manager="hub")


def with_member(add):
    def setup(manager):
        add(manager)
        manager.clusters(namespaces="hub", label_selector="member")

    return setup


def with_function(function):
    return with_member(lambda manager: manager.controller("sites", OWNER, lambda key, context: function(context)))
