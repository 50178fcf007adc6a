"""The namespace controller, which empties deleted namespaces, and the one that creates default ServiceAccounts."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from informers import Event, Lister, Object, ObjectKey
from informers.errors import AlreadyExistsError, ConflictError, ForbiddenError, KindNotFoundError, NotFoundError
from informers.kinds import CRD, NAMESPACE, SERVICE_ACCOUNT
from informers.objects.timestamps import unix_time
from pysedna.controller import Context, Manager, Result, Watch

if TYPE_CHECKING:
    from informers import Client, ResourceInfo

    Definitions = set[tuple[str, int]]  # uids and generations

_FINALIZER = "kubernetes"
_NEEDED = frozenset({"list", "delete"})
_PAUSE, _LONGEST_PAUSE = 0.1, 5.0


def setup_namespaces(manager: Manager) -> None:
    """Add both controllers to a manager."""
    namespaces = manager.informers.informer(NAMESPACE).lister
    manager.controller("namespaces", NAMESPACE, Namespaces(namespaces, manager.client), workers=2)
    accounts = manager.informers.informer(SERVICE_ACCOUNT).lister
    again = Watch(SERVICE_ACCOUNT, lambda account: [ObjectKey("", account.namespace)], predicates=[_default_deleted])
    manager.controller("service-accounts", NAMESPACE, ServiceAccounts(namespaces, accounts), watches=[again])


def _default_deleted(event: Event) -> bool:
    return event.new is None and event.object.name == "default"


class Namespaces:
    """Deletes the objects in a terminating namespace, then removes the namespace's finalizer."""

    def __init__(self, namespaces: Lister, client: Client) -> None:
        self._namespaces = namespaces
        self._client = client
        self._discovered: tuple[Definitions, list[ResourceInfo]] | None = None

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        """Delete what can be deleted now in one namespace."""
        namespace = self._namespaces.get(key)
        if namespace is None:
            return None
        finalizers = (namespace.get("spec") or {}).get("finalizers") or ()
        if namespace.deletion_timestamp is None or _FINALIZER not in finalizers:
            return None
        if self._empty(key.name, context):
            return self._finalize(namespace, context)
        # A finalizer may hold an object for long: wait a fifth of the time that the deletion has taken so far.
        waited = time.time() - unix_time(namespace.deletion_timestamp, 0.0)
        return Result(requeue_after=min(max(_PAUSE, waited / 5), _LONGEST_PAUSE))

    def _empty(self, namespace: str, context: Context) -> bool:
        """Delete the pods and, once they are gone, everything else. True if there was nothing left."""
        empty = True
        for info in sorted(self._resources(), key=lambda info: info.kind != "Pod"):
            if not info.namespaced or not set(info.verbs) >= _NEEDED:
                continue
            context.check()
            resource = context.client.resource(info.api_version, info.kind)
            try:
                found = resource.list(namespace=namespace, limit=500)
                for obj in found.items:
                    empty = False
                    if obj.deletion_timestamp is None:
                        self._delete(resource, obj)
            except KindNotFoundError as error:
                context.log.debug("the server no longer serves %s: %s", info.kind, error)
                self._discovered, empty = None, False  # its objects may be served in another version
            if info.kind == "Pod" and not empty:
                return False
        return empty

    def _resources(self) -> list[ResourceInfo]:
        """Return what the server serves. One request, unless a definition has changed: discovery takes a dozen."""
        listed = self._client.resource(CRD).list(metadata_only=True).items
        definitions = {(each.uid, each.generation) for each in listed}
        known = self._discovered
        if known is None or known[0] != definitions:
            known = self._discovered = (definitions, self._client.resources())
        return known[1]

    def _delete(self, resource: Any, obj: Object) -> None:
        try:
            resource.delete(obj.key, uid=obj.uid, propagation="Background")
        except (NotFoundError, ConflictError):
            return  # already deleted, perhaps replaced: the next run lists again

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
    """Creates the ServiceAccount `default`, which pods use unless they name another one."""

    def __init__(self, namespaces: Lister, accounts: Lister) -> None:
        self._namespaces = namespaces
        self._accounts = accounts

    def reconcile(self, key: ObjectKey, context: Context) -> None:
        """Create the account in one namespace if it is missing."""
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
