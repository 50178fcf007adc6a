"""What the layer asks of the API server, on a real one."""

import json

import pytest

from pysedna.sedna.edge import Key, Rejected
from pysedna.sedna.edge.identity import Credentials, ServiceAccountTokens
from pysedna.sedna.edge.ledger import Ledger
from tests.support.cluster import Cluster

pytestmark = pytest.mark.kube


@pytest.fixture
def cluster(control_plane: Cluster) -> Cluster:
    return control_plane


def test_a_token_opens_the_node_of_its_pod_only(cluster: Cluster, namespace: str) -> None:
    client, node = cluster.client, f"edge-{namespace}"
    client.resource("v1", "Node").create({"metadata": {"name": node}})
    client.resource("v1", "ServiceAccount").create({"metadata": {"name": "lc", "namespace": namespace}})
    spec = {"nodeName": node, "serviceAccountName": "lc", "containers": [{"name": "lc", "image": "lc"}]}
    pod = client.resource("v1", "Pod").create({"metadata": {"name": "lc", "namespace": namespace}, "spec": spec})
    bound = {"apiVersion": "v1", "kind": "Pod", "name": pod.name, "uid": pod.uid}
    request = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {"boundObjectRef": bound}}
    path = f"/api/v1/namespaces/{namespace}/serviceaccounts/lc/token"
    body, headers = json.dumps(request).encode(), {"Content-Type": "application/json"}
    token = json.loads(client.raw("POST", path, body=body, headers=headers))["status"]["token"]

    identity = ServiceAccountTokens(client, f"{namespace}:lc")
    identity.check(Credentials.of(f"{node} {token}", None))
    with pytest.raises(Rejected, match="for a pod on"):
        identity.check(Credentials.of(f"other {token}", None))
    with pytest.raises(Rejected, match="invalid token"):
        identity.check(Credentials.of(f"{node} {token}x", None))


def test_the_next_leader_reads_the_ledger(cluster: Cluster, namespace: str) -> None:
    client, key = cluster.client, Key("dataset", "default", "d")
    for record in ({key: "1"}, {key: "2"}):
        Ledger(client, namespace).save("edge-0", record)
        assert Ledger(client, namespace).load() == {"edge-0": record}
