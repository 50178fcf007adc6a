"""The scheduler gives the nodes a pod each in turn."""

from informers import ConflictError, SharedInformerFactory
from informers.kinds import NODE, POD
from pysedna.controller import Context
from pysedna.testing import FakeClient, FakeRecorder
from pysedna.testing.cluster.nodes.scheduler import Scheduler
from tests.support.waiting import TIMEOUT


def test_a_failed_binding_does_not_skip_its_node_in_the_round_robin() -> None:
    pod = {"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"name": "main", "image": "any"}]}}
    client = FakeClient(*(pod | {"metadata": {"name": name, "namespace": "default"}} for name in "ab"))
    with SharedInformerFactory(client) as factory:
        pods, nodes = factory.informer(POD).lister, factory.informer(NODE).lister
        factory.wait_for_sync(timeout=TIMEOUT)
        scheduler = Scheduler(pods, nodes, [("n1", {}), ("n2", {})], FakeRecorder())
        first, second = sorted(pods.keys())
        scheduler.reconcile(first, Context(client))
        client.fail_next("create", "Pod", ConflictError("changed"))
        for _ in range(2):
            scheduler.reconcile(second, Context(client))
    assert [each["spec"]["nodeName"] for each in client.stored(*POD)] == ["n1", "n2"]
