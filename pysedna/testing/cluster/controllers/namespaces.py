"""Two controllers for namespaces: one empties deleted namespaces, and the other creates default ServiceAccounts."""

import time
from contextlib import suppress

from informers import (
    AlreadyExistsError,
    ConflictError,
    Event,
    ForbiddenError,
    KindNotFoundError,
    Lister,
    NotFoundError,
    Object,
    ObjectKey,
)
from informers.kinds import NAMESPACE, POD, SERVICE_ACCOUNT
from informers.objects import unix_time
from pysedna.controller import Context, Manager, Result, Watch
from pysedna.testing.apiserver.garbage.object_graph import ObjectGraph

_FINALIZER = "kubernetes"
_PAUSE, _LONGEST_PAUSE = 0.1, 5.0


def setup_namespaces(manager: Manager, graph: ObjectGraph) -> None:
    """Add the namespace controller and the ServiceAccount controller to a manager."""
    namespaces = manager.informers.informer(NAMESPACE).lister
    manager.controller("namespaces", NAMESPACE, Namespaces(namespaces, graph), workers=2)
    accounts = manager.informers.informer(SERVICE_ACCOUNT).lister
    again = Watch(SERVICE_ACCOUNT, lambda account: [ObjectKey("", account.namespace)], predicates=[_default_deleted])
    manager.controller("service-accounts", NAMESPACE, ServiceAccounts(namespaces, accounts), watches=[again])


def _default_deleted(event: Event) -> bool:
    return event.new is None and event.object.name == "default"


class Namespaces:
    """Deletes the objects in a terminating namespace, then removes the namespace's finalizer."""

    def __init__(self, namespaces: Lister, graph: ObjectGraph) -> None:
        self._namespaces = namespaces
        self._graph = graph

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        """Delete the content of a terminating namespace, and finalize the namespace once it is empty."""
        namespace = self._namespaces.get(key)
        if namespace is None:
            return None
        finalizers = (namespace.get("spec") or {}).get("finalizers") or ()
        if namespace.deletion_timestamp is None or _FINALIZER not in finalizers:
            return None
        if self._delete_content(key.name, context):
            return self._finalize(namespace, context)
        # The namespace is not empty yet, so check again later. An object with a finalizer can remain for a long time,
        # so check less and less often: wait for a fifth of the time that has passed since the namespace was deleted.
        waited = time.time() - unix_time(namespace.deletion_timestamp, 0.0)
        return Result(requeue_after=min(max(_PAUSE, waited / 5), _LONGEST_PAUSE))

    def _delete_content(self, namespace: str, context: Context) -> bool:
        """Delete the objects in a namespace, and return whether the namespace was already empty.

        As long as the namespace contains pods, only the pods are deleted. A later call deletes the other objects.
        """
        objects = self._graph.in_namespace(namespace)
        pods = [obj for obj in objects if (obj.api_version, obj.kind) == POD]
        for obj in pods or objects:
            if obj.deletion_timestamp is None:
                resource = context.client.resource(obj.api_version, obj.kind)
                with suppress(ConflictError, KindNotFoundError, NotFoundError):  # the next reconcile checks again
                    resource.delete(obj.key, uid=obj.uid, propagation="Background")
        return not objects

    def _finalize(self, namespace: Object, context: Context) -> Result | None:
        body = namespace.to_dict()
        body["spec"] = {"finalizers": [name for name in body["spec"]["finalizers"] if name != _FINALIZER]}
        try:
            context.client.resource(NAMESPACE).replace(body, subresource="finalize")
        except NotFoundError:
            return None
        except ConflictError:
            return Result(requeue_after=_PAUSE)
        return None


class ServiceAccounts:
    """Creates the ServiceAccount `default` in each namespace. Pods use it unless they specify another account."""

    def __init__(self, namespaces: Lister, accounts: Lister) -> None:
        self._namespaces = namespaces
        self._accounts = accounts

    def reconcile(self, key: ObjectKey, context: Context) -> None:
        """Create the ServiceAccount `default` in one namespace if it is missing."""
        namespace = self._namespaces.get(key)
        if namespace is None:
            return
        if namespace.deletion_timestamp is not None or self._has_account(key.name):
            return
        account = {
            "apiVersion": "v1",
            "kind": "ServiceAccount",
            "metadata": {"name": "default", "namespace": key.name},
        }
        try:
            context.client.resource(SERVICE_ACCOUNT).create(account)
        except AlreadyExistsError:
            return
        except (ForbiddenError, NotFoundError) as error:
            context.log.debug("creating ServiceAccount %s/default failed: %s", key.name, error)

    def _has_account(self, namespace: str) -> bool:
        return self._accounts.get(ObjectKey(namespace, "default")) is not None
