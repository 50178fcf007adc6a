"""The three correct ports, and for each bug a subclass that overrides one method."""

import time
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property
from typing import Any, NamedTuple

from informers import Client, ObjectKey, RequestError, SharedInformerFactory
from tests.testing.parts_bugs import root_ca_publisher, service_accounts, ttl_after_finished
from tests.testing.parts_bugs.root_ca_publisher import NAME, RootCaPublisher
from tests.testing.parts_bugs.service_accounts import ServiceAccounts
from tests.testing.parts_bugs.ttl_after_finished import TtlAfterFinished
from workqueue import WorkQueue

type Json = dict[str, Any]
type Build = Callable[[Client, SharedInformerFactory, WorkQueue], Callable[[], None]]


class Port(NamedTuple):
    name: str
    build: Build
    kind: tuple[str, str]
    example: Json
    objects: tuple[Json, ...] = ()


class Bug(NamedTuple):
    source: str
    summary: str
    port: Port
    build: Build


NAMESPACE = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}
JOB = {
    "apiVersion": "batch/v1",
    "kind": "Job",
    "metadata": {"namespace": "default", "name": "report"},
    "spec": {
        "ttlSecondsAfterFinished": 100,
        "template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "report", "image": "busybox"}]}},
    },
}

ACCOUNTS = Port("service_accounts", service_accounts.build, ("v1", "Namespace"), NAMESPACE)
TTL = Port("ttl_after_finished", ttl_after_finished.build, ("batch/v1", "Job"), JOB)
ROOT_CA = Port("root_ca_publisher", root_ca_publisher.build, ("v1", "Namespace"), NAMESPACE)
PORTS = [ACCOUNTS, TTL, ROOT_CA]


class RemembersItsUpdate(RootCaPublisher):
    @cached_property
    def updates(self):
        """The last update in each namespace, and the time until which it is kept."""
        return {}

    def sync(self, key):
        found = self.config_maps.lister.get(ObjectKey(key, NAME))
        own, until = self.updates.get(key, (None, 0))
        if time.time() < until and (found is None or int(found.resource_version) < int(own.resource_version)):
            found = own
        if (written := self.publish(key, found)) is not None:
            self.updates[key] = written, time.time() + 60


class TrustsTheCache(TtlAfterFinished):
    def read_again(self, key):
        return self.jobs.get(key)


class WritesIntoTheCache(RootCaPublisher):
    def publish(self, namespace, found):
        if (written := super().publish(namespace, found)) is not None:
            self.config_maps._indexer.add(written)  # unlike in client-go, an informer's store is private
        return written


class QueuesTheChild(RootCaPublisher):
    def config_map_updated(self, old, new):
        if new.name == NAME:
            # The key must name a missing namespace, and the client would reject a dot before it sends the request.
            self.queue.add(new.name.replace(".", "-"))


class LooksUpTheWrongName(ServiceAccounts):
    def account_deleted(self, account, final_state_unknown):
        if (namespace := self.namespaces.get(account.name)) is not None:
            self.queue.add(namespace.name)


class FiltersTooManyUpdates(TtlAfterFinished):
    def job_updated(self, old, new):
        if (old.generation, old.labels, old.annotations) != (new.generation, new.labels, new.annotations):
            super().job_updated(old, new)


class UsesTwoCaches(ServiceAccounts):
    def namespace_events(self, factory):
        return factory.informer("v1", "Namespace", variant="events")


class HidesAFailedDeletion(TtlAfterFinished):
    def delete(self, job):
        with suppress(RequestError):
            super().delete(job)


class RetriesAfterSuccess(ServiceAccounts):
    def succeeded(self, key):
        self.failed(key)


class DoesNotComeBack(TtlAfterFinished):
    def come_back(self, key, seconds):
        pass


class DoesNotRetry(ServiceAccounts):
    def failed(self, key):
        pass


class IgnoresTombstones(RootCaPublisher):
    def config_map_deleted(self, config_map, final_state_unknown):
        if not final_state_unknown:
            super().config_map_deleted(config_map, final_state_unknown)


def planted(source: str, port: Port, controller: type, summary: str) -> Bug:
    return Bug(source, summary, port, lambda client, factory, queue: controller(client, factory, queue).process_next)


BUGS = [
    planted(
        "kubernetes/kubernetes#140063",
        ROOT_CA,
        RemembersItsUpdate,
        "A remembered copy of the controller's own update hides that the object was deleted soon afterwards.",
    ),
    planted(
        "argoproj/argo-rollouts#726",
        TTL,
        TrustsTheCache,
        "The controller acts on an outdated cached object, and thereby overrules a user's change.",
    ),
    planted(
        "argoproj/argo-rollouts#4786",
        ROOT_CA,
        WritesIntoTheCache,
        "The result of an update is put into the informer's cache, where it can replace a newer state.",
    ),
    planted(
        "knative/serving#1270",
        ROOT_CA,
        QueuesTheChild,
        "The update handler of a child queues the child, and not the object that is reconciled.",
    ),
    planted(
        "kbind-dev/kbind#166",
        ACCOUNTS,
        LooksUpTheWrongName,
        "A handler looks up the related object under the wrong key, so the right key is never queued.",
    ),
    planted(
        "metacontroller/metacontroller#1004",
        TTL,
        FiltersTooManyUpdates,
        "Updates count only if the generation, the labels or the annotations change, which drops one that matters.",
    ),
    planted(
        "karmada-io/karmada#545",
        ACCOUNTS,
        UsesTwoCaches,
        "Events come from one informer and reads from another, which may not have the new object yet.",
    ),
    planted(
        "kubernetes/ingress-gce#436",
        TTL,
        HidesAFailedDeletion,
        "An error of the clean-up at the end of a sync is dropped, so the sync counts as a success.",
    ),
    planted(
        "kubesphere/kubesphere#774",
        ACCOUNTS,
        RetriesAfterSuccess,
        "After a sync without an error, the worker retries the key instead of forgetting it.",
    ),
    planted(
        "rancher/rancher#26462",
        TTL,
        DoesNotComeBack,
        "The controller waits for something that causes no event, and does not queue the key again.",
    ),
    planted(
        "kubernetes/kubernetes#25648",
        ACCOUNTS,
        DoesNotRetry,
        "A key whose sync has failed is not queued again.",
    ),
    planted(
        "kubernetes/kubernetes#33001",
        ROOT_CA,
        IgnoresTombstones,
        "The delete handler drops a deletion that the watch has missed.",
    ),
]
