"""Keeps ServiceAccounts in each active namespace, like pkg/controller/serviceaccount of kubernetes/kubernetes.

The original takes the names as an option, and kube-controller-manager passes only "default". A cluster creates that
account by itself, which would hide every fault of this controller, so the port has a second name.
"""

import logging

from informers import AlreadyExistsError, ApiError, ObjectKey

NAMES = ("default", "builder")

log = logging.getLogger(__name__)


class ServiceAccounts:
    """The keys in the queue are names of namespaces."""

    def __init__(self, client, factory, queue):
        self.queue = queue
        self.api = client.resource("v1", "ServiceAccount")
        accounts = factory.informer("v1", "ServiceAccount")
        accounts.add_event_handler(on_delete=self.account_deleted)
        self.accounts = accounts.lister
        self.namespaces = factory.informer("v1", "Namespace").lister
        self.namespace_events(factory).add_event_handler(on_add=self.namespace_added, on_update=self.namespace_updated)

    def namespace_events(self, factory):
        return factory.informer("v1", "Namespace")

    def account_deleted(self, account, final_state_unknown):
        self.queue.add(account.namespace)

    def namespace_added(self, namespace, is_initial):
        self.queue.add(namespace.name)

    def namespace_updated(self, old, new):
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
        namespace = self.namespaces.get(key)
        if namespace is None or namespace.get("status", {}).get("phase") != "Active":
            return
        errors = []
        for name in NAMES:
            if ObjectKey(key, name) in self.accounts:
                continue
            try:
                self.create(key, name)
            except Exception as error:  # noqa: BLE001 - raised below, after the other accounts have been tried
                errors.append(error)
        if errors:
            raise ExceptionGroup(f"could not create the accounts of {key}", errors)

    def create(self, namespace, name):
        try:
            self.api.create({"metadata": {"namespace": namespace, "name": name}})
        except ApiError as error:
            if not isinstance(error, AlreadyExistsError) and not error.has_cause("NamespaceTerminating"):
                raise


def build(client, factory, queue):
    return ServiceAccounts(client, factory, queue).process_next
