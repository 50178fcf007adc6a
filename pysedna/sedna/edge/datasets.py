"""Sends each Dataset to the local controller of its node, which counts the samples."""

from informers import ObjectKey
from informers.kinds import SECRET
from pysedna.controller import Context, Manager, Watch, named_by
from pysedna.sedna.api.common import DATASET
from pysedna.sedna.edge.claims import EdgeSink
from pysedna.sedna.edge.credentials import claim_with_credentials, credential_of
from pysedna.sedna.edge.locations import HostPaths, check_location
from pysedna.sedna.edge.objects import EdgeObject, Key, edge_dataset


def add_dataset_controller(manager: Manager, sink: EdgeSink, host_paths: HostPaths) -> None:
    """Add the Dataset controller to a manager.

    The controller reads the storage credentials of each Dataset from the Secret in `spec.credentialName`.
    """
    recorder = manager.recorder("dataset-controller")

    def reconcile(key: ObjectKey, context: Context) -> None:
        owner = Key("dataset", key.namespace, key.name)
        dataset = context.lister(DATASET).get(key)
        if dataset is None:
            sink.claim(owner, {})
            return
        spec = dataset["spec"]
        if host_paths.check_url(spec["url"]) or check_location(spec["url"], spec.get("credentialName")):
            sink.claim(owner, {})
            return

        def desired() -> dict[str, list[EdgeObject]]:
            return {spec["nodeName"]: [edge_dataset(dataset, credential_of(dataset, context.client))]}

        claim_with_credentials(sink, dataset, desired, recorder)

    secrets = Watch(SECRET, named_by("spec.credentialName"), metadata_only=True)
    manager.controller("edge-dataset", DATASET, reconcile, watches=[secrets])
