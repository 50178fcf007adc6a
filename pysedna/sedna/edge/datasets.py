"""Sends each Dataset to the local controller of its node, which counts the samples."""

from __future__ import annotations

from collections.abc import Iterable

from informers import Object, ObjectKey
from informers.kinds import SECRET
from pysedna.controller import Context, Manager, Watch
from pysedna.sedna.api.common import DATASET
from pysedna.sedna.edge.claims import EdgeSink
from pysedna.sedna.edge.credentials import claim_with_credentials, credential_of
from pysedna.sedna.edge.locations import HostPaths, check_location
from pysedna.sedna.edge.objects import EdgeObject, Key, edge_dataset

_BY_SECRET = "edge-secret"


def add_dataset_controller(manager: Manager, sink: EdgeSink, host_paths: HostPaths) -> None:
    """Add the controller to a manager. Credentials are read from the Secret that a Dataset names."""
    datasets = manager.informers.informer(DATASET)
    datasets.add_index(_BY_SECRET, _secret_of)
    recorder = manager.recorder("dataset-controller")

    def of_secret(secret: Object) -> Iterable[ObjectKey]:
        return [dataset.key for dataset in datasets.lister.by_index(_BY_SECRET, str(secret.key))]

    def reconcile(key: ObjectKey, context: Context) -> None:
        owner = Key("dataset", key.namespace, key.name)
        dataset = datasets.lister.get(key)
        if dataset is None:
            sink.claim(owner, {})
            return
        spec = dataset["spec"]
        if host_paths.check_url(spec["url"]) or check_location(spec["url"], spec.get("credentialName")):
            sink.claim(owner, {})
            return

        def wanted() -> dict[str, list[EdgeObject]]:
            return {spec["nodeName"]: [edge_dataset(dataset, credential_of(dataset, context.client))]}

        claim_with_credentials(sink, dataset, wanted, recorder)

    manager.controller("edge-dataset", DATASET, reconcile, watches=[Watch(SECRET, of_secret, metadata_only=True)])


def _secret_of(dataset: Object) -> list[str]:
    name = dataset["spec"].get("credentialName")
    return [str(ObjectKey(dataset.namespace, name))] if name else []
