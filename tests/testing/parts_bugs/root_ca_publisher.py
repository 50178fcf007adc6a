"""Keeps the root certificate in a ConfigMap of each namespace.

This follows pkg/controller/certificates/rootcacertpublisher of kubernetes/kubernetes.
"""

import logging

from informers import ApiError, NotFoundError, ObjectKey

NAME = "kube-root-ca.crt"
DATA = {"ca.crt": "-----BEGIN CERTIFICATE-----\nZXhhbXBsZQ==\n-----END CERTIFICATE-----\n"}
ANNOTATION, DESCRIPTION = "kubernetes.io/description", "The certificates with which a pod verifies the API server."

log = logging.getLogger(__name__)


class RootCaPublisher:
    """The keys in the queue are names of namespaces. Like the original, `sync` never reads the namespace itself."""

    def __init__(self, client, factory, queue):
        self.queue = queue
        self.api = client.resource("v1", "ConfigMap")
        self.config_maps = factory.informer("v1", "ConfigMap")
        self.config_maps.add_event_handler(on_update=self.config_map_updated, on_delete=self.config_map_deleted)
        namespaces = factory.informer("v1", "Namespace")
        namespaces.add_event_handler(on_add=self.namespace_added, on_update=self.namespace_updated)

    def config_map_updated(self, old, new):
        if new.name == NAME:
            self.queue.add(new.namespace)

    def config_map_deleted(self, config_map, final_state_unknown):
        if config_map.name == NAME:
            self.queue.add(config_map.namespace)

    def namespace_added(self, namespace, is_initial):
        self.queue.add(namespace.name)

    def namespace_updated(self, old, new):
        if new.get("status", {}).get("phase") == "Active":
            self.queue.add(new.name)

    def process_next(self):
        with self.queue.processing() as key:
            try:
                self.sync(key)
            except Exception:
                log.exception("could not sync %s", key)
                self.failed(key)
            else:
                self.succeeded(key)

    def failed(self, key):
        self.queue.add_rate_limited(key)  # the original never gives up

    def succeeded(self, key):
        self.queue.forget(key)

    def sync(self, key):
        self.publish(key, self.config_maps.lister.get(ObjectKey(key, NAME)))

    def publish(self, namespace, found):
        """Create or correct the ConfigMap. Return the result of a correction, and otherwise None."""
        if found is None:
            self.create(namespace)
        elif found.get("data") != DATA or not found.annotations.get(ANNOTATION):
            draft = found.to_dict() | {"data": DATA}
            draft["metadata"]["annotations"] = {**found.annotations, ANNOTATION: DESCRIPTION}
            return self.api.replace(draft)
        return None

    def create(self, namespace):
        metadata = {"namespace": namespace, "name": NAME, "annotations": {ANNOTATION: DESCRIPTION}}
        try:
            self.api.create({"metadata": metadata, "data": DATA})
        except ApiError as error:
            if not isinstance(error, NotFoundError) and not error.has_cause("NamespaceTerminating"):
                raise


def build(client, factory, queue):
    return RootCaPublisher(client, factory, queue).process_next
