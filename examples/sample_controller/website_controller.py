"""Keeps a Deployment for each Website, and reports in the Website's status how many replicas are ready.

Informers fill two caches, and their handlers put the keys of Websites into a queue. Workers take the keys, read both
objects from the caches, and write only what differs. `main.py` creates the parts and elects the replica that may write.
"""

import logging
import threading
from collections.abc import Callable
from contextlib import suppress

from kubernetes import client as models

from informers import (
    AlreadyExistsError,
    Client,
    ConflictError,
    Event,
    Object,
    ObjectKey,
    SharedInformerFactory,
    to_json,
)
from informers.record import EventRecorder
from leaderelection import Leadership, NotLeading
from workqueue import ShutDown, WorkQueue

WEBSITE = ("example.com/v1", "Website")
CONTAINER = "server"
WORKERS = 2

log = logging.getLogger(__name__)


class WebsiteController:
    """Reconciles Websites. Call `run` only when the caches of the factory are up to date."""

    def __init__(
        self, client: Client, factory: SharedInformerFactory, queue: WorkQueue[ObjectKey], recorder: EventRecorder
    ) -> None:
        self.queue = queue
        self.recorder = recorder
        self.website_api = client.resource(WEBSITE)
        self.deployment_api = client.resource(models.V1Deployment)
        self.websites = factory.informer(WEBSITE).lister
        self.deployments = factory.lister(models.V1Deployment)
        factory.informer(WEBSITE).add_event_handler(on_event=self.enqueue)
        factory.informer(models.V1Deployment).add_event_handler(on_event=self.enqueue)

    def enqueue(self, event: Event) -> None:
        """Queue the Website that an event concerns. A Website and its Deployment have the same key.

        If the watch has missed a deletion, the informer reports a tombstone with an outdated object. Only the key is
        used here, so a tombstone is as good as any other event. Following the owner reference instead would miss the
        moment when somebody else's Deployment is deleted and the name becomes free.
        """
        key = event.object.key
        if key in self.websites:
            self.queue.add(key)

    def run(self, leadership: Leadership) -> None:
        """Run the workers until the term ends, and wait for the reconciles that are in progress."""
        workers = [threading.Thread(target=self.work, args=[leadership], name=f"worker-{n}") for n in range(WORKERS)]
        for worker in workers:
            worker.start()
        leadership.stop.wait()
        self.queue.shut_down()
        for worker in workers:
            worker.join()

    def work(self, leadership: Leadership) -> None:
        # Keys that remain in the queue are not lost: the next leader reconciles every Website.
        with suppress(ShutDown):
            while not leadership.stop.is_set():
                self.process_next(leadership.guard)

    def process_next(self, guard: Callable[[], None]) -> None:
        """Wait for a key and reconcile it. After a failure, the key returns with a delay that grows each time."""
        with self.queue.processing() as key:  # no other worker gets this key until the block ends
            try:
                self.reconcile(key, guard)
            except (AlreadyExistsError, ConflictError, NotLeading) as error:
                # These are expected when a cache lags behind the API server, or when the term ends.
                log.debug("Website %s will be retried: %s", key, error)
                self.queue.add_rate_limited(key)
            except Exception:
                log.exception("could not reconcile Website %s", key)
                self.queue.add_rate_limited(key)
            else:
                self.queue.forget(key)

    def reconcile(self, key: ObjectKey, guard: Callable[[], None]) -> None:
        """Make the Deployment and the status match the spec.

        `guard` is called before each write, and raises if this replica is no longer the leader. Each patch has the
        resourceVersion that was read, so the API server rejects a decision that was made on an outdated cache.
        """
        website = self.websites.get(key)
        if website is None or website.deletion_timestamp:
            return  # the garbage collector deletes the Deployment, because of its owner reference

        desired = desired_deployment(website)
        deployment = self.deployments.get(key)
        ready = 0
        if deployment is None:
            guard()
            self.deployment_api.create(desired)
            self.recorder.event(website, "Normal", "Created", f"Created Deployment {key.name}")
        elif not is_controlled_by(deployment, website):
            self.recorder.event(website, "Warning", "NameTaken", f"Deployment {key.name} is not owned by this Website")
        else:
            ready = (deployment.status and deployment.status.ready_replicas) or 0
            if managed_values(deployment) != managed_values(desired):
                assert deployment.metadata  # optional in the model, but every stored object has it
                patch = to_json(desired)
                patch["metadata"] = {"resourceVersion": deployment.metadata.resource_version}
                guard()
                self.deployment_api.patch(key, patch, type="strategic")  # keeps what others added, such as a sidecar
                self.recorder.event(website, "Normal", "Updated", f"Updated Deployment {key.name}")

        status = {"observedGeneration": website.generation, "readyReplicas": ready}
        if website.get("status") != status:
            patch = {"metadata": {"resourceVersion": website.resource_version}, "status": status}
            guard()
            self.website_api.patch(key, patch, subresource="status")
            log.info("Website %s: %d of %d replicas are ready", key, ready, website["spec"]["replicas"])


def desired_deployment(website: Object) -> models.V1Deployment:
    labels = {"example.com/website": website.name}
    owner = models.V1OwnerReference(
        api_version=website.api_version,
        kind=website.kind,
        name=website.name,
        uid=website.uid,
        controller=True,
        block_owner_deletion=True,
    )
    container = models.V1Container(name=CONTAINER, image=website["spec"]["image"])
    return models.V1Deployment(
        metadata=models.V1ObjectMeta(namespace=website.namespace, name=website.name, owner_references=[owner]),
        spec=models.V1DeploymentSpec(
            replicas=website["spec"]["replicas"],
            selector=models.V1LabelSelector(match_labels=labels),
            template=models.V1PodTemplateSpec(
                metadata=models.V1ObjectMeta(labels=labels), spec=models.V1PodSpec(containers=[container])
            ),
        ),
    )


def is_controlled_by(deployment: models.V1Deployment, website: Object) -> bool:
    """Compare uids, because a Website that was deleted and created again has the same name but is another owner."""
    owners = (deployment.metadata and deployment.metadata.owner_references) or []
    return any(owner.controller and owner.uid == website.uid for owner in owners)


def managed_values(deployment: models.V1Deployment) -> tuple[int | None, str | None]:
    """Return the replicas and the image. A whole spec would always differ, because the API server adds defaults."""
    pod = deployment.spec.template.spec
    images = {container.name: container.image for container in pod.containers} if pod else {}
    return deployment.spec.replicas, images.get(CONTAINER)
