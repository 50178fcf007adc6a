"""The debug log tells why a reconcile ran, what it sent, how long it took and what follows."""

import logging

import pytest

from informers import ObjectKey
from pysedna.controller import Context, Manager, Result
from pysedna.testing import FakeClient
from tests.support.managers import RunManager
from tests.support.waiting import eventually
from workqueue.testing import FakeClock

CONFIG_MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "one", "namespace": "ns"}}


def test_the_debug_log_follows_a_key(run: RunManager, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG, "pysedna.controller")

    def reconcile(key: ObjectKey, context: Context) -> Result:
        context.log.info("%d%% done", 50)
        pods = context.client.resource("v1", "Pod")
        spec = {"containers": [{"name": "main", "image": "busybox:1"}]}
        pods.create({"metadata": {"name": "child", "namespace": "ns"}, "spec": spec})
        pods.patch("ns/child", {"status": {"phase": "Running"}}, subresource="status")
        return Result(requeue_after=60)

    manager = Manager(FakeClient(CONFIG_MAP), name="m", http=None, clock=FakeClock())
    controller = manager.controller("maps", ("v1", "ConfigMap"), reconcile)
    run(manager)
    eventually(lambda: controller.queue.statistics().waiting == 1)
    controller.enqueue(ObjectKey("ns", "two"), after=5)
    messages = [record.getMessage() for record in caplog.records]
    assert [message for message in messages if message.startswith("maps ")] == [
        "maps ns/one: queued because v1 ConfigMap ns/one was added (initial)",
        "maps ns/one: reconcile started",
        "maps ns/one: 50% done",
        "maps ns/one: create v1 Pod ns/child",
        "maps ns/one: patch v1 Pod/status ns/child",
        "maps ns/one: reconcile took 0.000 s: requeue_after, next reconcile in 60 s",
        "maps ns/two: queued by enqueue(), due in 5 s",
    ]
