"""The operator without a `Manager`: informers, listers and a work queue, as in examples/sample_controller.

Like the operators in Go, this operator records Prometheus metrics without serving them.
"""

import base64
import logging
import os
import threading
import time

from prometheus_client import REGISTRY

from informers import Client, InformersError, Json, Object, ObjectKey, SharedInformerFactory
from informers.metrics import PrometheusInformerMetrics, PrometheusRequestMetrics
from workqueue import WorkQueue
from workqueue.metrics import PrometheusQueueMetrics

PAGE, CONFIG_MAP, SECRET = KINDS = ("example.com/v1", "Page"), ("v1", "ConfigMap"), ("v1", "Secret")
WORKERS = 4

logger = logging.getLogger(__name__)


class PageController:
    def __init__(self, client: Client, factory: SharedInformerFactory) -> None:
        self.queue: WorkQueue[ObjectKey] = WorkQueue("pages", metrics=PrometheusQueueMetrics(REGISTRY))
        self.resources = {kind: client.resource(kind) for kind in KINDS}
        self.listers = {kind: factory.informer(kind).lister for kind in KINDS}
        for kind in KINDS:  # a Page and its children have the same key
            factory.informer(kind).add_event_handler(on_event=lambda event: self.queue.add(event.object.key))

    def work(self) -> None:
        while True:
            with self.queue.processing() as key:
                try:
                    self.reconcile(key)
                except InformersError:
                    logger.exception("could not reconcile Page %s", key)
                    self.queue.add_rate_limited(key)
                else:
                    self.queue.forget(key)

    def reconcile(self, key: ObjectKey) -> None:
        page = self.listers[PAGE].get(key)
        if page is None or page.deletion_timestamp:
            return
        spec = page["spec"]
        self.write_child(page, CONFIG_MAP, {"index.md": f"# {spec['title']}\n{spec['text']}"})
        self.write_child(page, SECRET, {"id": base64.b64encode(page.uid.encode()).decode()})
        os.write(1, f"{page.name}\n".encode())
        self.write_status(page)

    def write_child(self, page: Object, kind: tuple[str, str], data: Json) -> None:
        child = self.listers[kind].get(page.key)
        is_owned = child is not None and child.controller is not None and child.controller.uid == page.uid
        if is_owned and data.items() <= child.get("data", {}).items():
            return
        owner = {"apiVersion": page.api_version, "kind": page.kind, "name": page.name, "uid": page.uid}
        references = [{**owner, "controller": True, "blockOwnerDeletion": True}]
        metadata = {"namespace": page.namespace, "name": page.name, "ownerReferences": references}
        manifest = {"metadata": metadata, "data": data}
        self.resources[kind].apply(manifest, field_manager="pages", force=True, field_validation="Ignore")

    def write_status(self, page: Object) -> None:
        conditions = {each["type"]: each for each in page.get("status", {}).get("conditions", ())}
        old, seen = conditions.get("Ready", {}), {"observedGeneration": page.generation}
        since = old["lastTransitionTime"] if old.get("status") == "True" else time.strftime("%FT%TZ", time.gmtime())
        ready = {"type": "Ready", "status": "True", "reason": "Published", "message": "", "lastTransitionTime": since}
        conditions["Ready"] = ready | seen
        if conditions["Ready"] != old:
            status = {"conditions": [*conditions.values()], **seen}
            self.resources[PAGE].patch(page.key, {"status": status}, subresource="status")


def main(namespace: str) -> None:
    with (
        Client.from_environment(on_request=PrometheusRequestMetrics(REGISTRY)) as client,
        SharedInformerFactory(client, namespace=namespace, metrics=PrometheusInformerMetrics(REGISTRY)) as factory,
    ):
        controller = PageController(client, factory)
        factory.start()
        factory.wait_for_sync(timeout=60)
        for _ in range(WORKERS):
            threading.Thread(target=controller.work, daemon=True).start()
        threading.Event().wait()


if __name__ == "__main__":
    main(os.environ["NAMESPACE"])
