"""`Ledger`: records which objects may exist on each edge node, in one ConfigMap per node.

If a job is deleted while no manager is running, its objects stay on the nodes. The next manager that becomes the leader
reads the ledger to find those objects and delete them from the nodes.
"""

import hashlib
import json
import logging

from informers import Client, NotFoundError, ObjectKey
from pysedna.sedna.edge.node import Record
from pysedna.sedna.edge.objects import Key

_log = logging.getLogger(__name__)

LABEL = "sedna.io/edge-ledger"
TIMEOUT = 5.0  # seconds per write, so that an unresponsive API server cannot block the manager's shutdown


class Ledger:
    """The ledger ConfigMaps in one namespace. The methods block, and raise the errors of the Kubernetes client."""

    def __init__(self, client: Client, namespace: str) -> None:
        self._maps = client.resource("v1", "ConfigMap")
        self._namespace = namespace

    def load(self) -> dict[str, Record]:
        """Return, for each node, the objects that the ledger lists for the node."""
        records = {}
        for found in self._maps.iterate(namespace=self._namespace, label_selector=LABEL):
            try:
                data = found["data"]
                objects = json.loads(data["objects"])
                records[data["node"]] = {Key(*key.split("/")): identity for key, identity in objects.items()}
            except (KeyError, TypeError, ValueError, AttributeError) as error:
                _log.warning("ignoring the malformed ledger in ConfigMap %s: %r", found.key, error)
        return records

    def save(self, node: str, record: Record) -> None:
        """Write the list of a node's objects to its ConfigMap. The class `Shares` ensures that the list fits."""
        objects = {str(key): identity for key, identity in sorted(record.items())}
        data = {"node": node, "objects": json.dumps(objects)}
        key = ObjectKey(self._namespace, _name(node))
        try:
            self._maps.patch(key, {"data": data}, timeout=TIMEOUT)
        except NotFoundError:
            metadata = {"name": key.name, "namespace": key.namespace, "labels": {LABEL: ""}}
            self._maps.create({"metadata": metadata, "data": data}, timeout=TIMEOUT)


def _name(node: str) -> str:
    name = f"sedna-edge-{node}"
    return name if len(name) <= 253 else f"sedna-edge-{hashlib.sha256(node.encode()).hexdigest()}"
