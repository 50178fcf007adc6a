"""The section on kinds that are learned at run time does what it says."""

import logging
import secrets
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from informers import SharedInformerFactory, SyncError
from leaderelection.caches import catch_up
from pysedna import Manager
from pysedna.testing import running_manager
from tests.examples.test_documents import ROOT, python_blocks
from tests.support.http import http_get
from tests.support.waiting import TIMEOUT, eventually

SHOWN = {"__name__": "example"}
for block in python_blocks((ROOT / "docs/howto/react-to-changes.md").read_text()):
    exec(block, SHOWN)

VERSION = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}


@pytest.fixture
def kind():
    """A kind that no other test on the shared cluster uses."""
    return "example.com/v1", f"Note{secrets.token_hex(4)}"


def install(cluster, kind, scope="Namespaced"):
    names = {"kind": kind[1], "plural": f"{kind[1].lower()}s"}
    spec = {"group": "example.com", "scope": scope, "names": names, "versions": [VERSION]}
    header = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
    cluster.install_crds([{**header, "metadata": {"name": f"{names['plural']}.example.com"}, "spec": spec}])


def uninstall(cluster, kind):
    cluster.client.resource(SHOWN["CRD"]).delete(f"{kind[1].lower()}s.example.com")


def test_the_operator_follows_a_kind_while_its_crd_exists(cluster, kind, namespace, caplog):
    def is_watched():
        return any(kind[1] in informer.name for informer in manager.informers.informers())

    caplog.set_level(logging.INFO)
    with running_manager(SHOWN["setup"], cluster.client, rbac=False) as manager:
        install(cluster, (kind[0], f"Global{kind[1][4:]}"), scope="Cluster")  # must not disturb the counts
        install(cluster, kind)
        cluster.client.resource(kind).create({"metadata": {"name": "a", "namespace": namespace}})
        eventually(lambda: f"count {namespace}: has 1 objects" in caplog.text)
        assert {kind, ("v1", "Pod")} <= {*SHOWN["watchable_kinds"](cluster.client)}
        assert is_watched()
        uninstall(cluster, kind)
        uninstall(cluster, (kind[0], f"Global{kind[1][4:]}"))
        eventually(lambda: not is_watched())


def test_a_deleted_crd_fails_readiness_until_its_informer_is_stopped(cluster, kind):
    install(cluster, kind)
    manager, stop = Manager(cluster.client, name="test", http="127.0.0.1:0"), threading.Event()
    informer = manager.informers.informer(kind)
    with ThreadPoolExecutor() as pool:
        running = pool.submit(manager.run, stop)
        try:
            url = f"http://{eventually(lambda: manager.http_address)}/readyz"
            eventually(lambda: http_get(url)[0] == 200)
            uninstall(cluster, kind)
            eventually(lambda: kind[1] in http_get(url)[1])
            informer.stop()
            assert http_get(url)[0] == 200
        finally:
            stop.set()
    running.result()


def test_after_a_deleted_crd_a_leader_can_catch_up_with_the_factory_but_not_with_the_informer(cluster, kind):
    def catch_up_with(cache):
        return catch_up([cache], threading.Event(), name="test", max_wait=TIMEOUT)

    install(cluster, kind)
    with SharedInformerFactory(cluster.client) as factory:
        informer = factory.informer(kind)
        informer.wait_for_sync(TIMEOUT)
        uninstall(cluster, kind)
        eventually(lambda: informer.status().last_error)
        with pytest.raises(SyncError):
            catch_up_with(factory)
        informer.stop()
        assert catch_up_with(factory)
        with pytest.raises(SyncError):
            catch_up_with(informer)
