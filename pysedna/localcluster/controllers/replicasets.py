"""The ReplicaSet controller: creates and deletes pods until there are as many as wanted.

`replica_set_plan` decides. As in Kubernetes, a ReplicaSet adopts pods that match its selector and have no controller,
and releases pods that no longer match.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from typing import Any

from informers import LabelSelector, Lister, Object, ObjectKey
from informers.errors import ApiError, ConflictError, NotFoundError
from informers.kinds import POD, REPLICA_SET
from pysedna.controller import Context, EventRecorder, Manager, Result, Watch, owners
from pysedna.localcluster.controllers.adoption import ControllerRefManager
from pysedna.localcluster.controllers.pods import PodControl, slow_start_batch
from pysedna.localcluster.controllers.replica_set_plan import ReplicaSetPlan, conditions, plan
from pysedna.localcluster.statuses import same_status

CONTROLLER_INDEX = "cluster-controller-uid"


def controller_uid(obj: Object) -> list[str]:
    """Index function: the uid of the object's controller, or `without_controller` for an object that has none."""
    owner = obj.controller
    return [owner.uid if owner is not None else without_controller(obj.namespace)]


def without_controller(namespace: str) -> str:
    """Return the value that the objects of a namespace have in `CONTROLLER_INDEX` if they have no controller."""
    return f"none in {namespace}"


def setup_replica_sets(manager: Manager) -> None:
    """Add the ReplicaSet controller to a manager."""
    reconciler = ReplicaSets(
        manager.informers.informer(REPLICA_SET).lister,
        manager.informers.informer(POD, indexers={CONTROLLER_INDEX: controller_uid}).lister,
        manager.recorder("replicaset-controller"),
    )
    watches = [Watch(POD, reconciler.replica_sets_of)]
    manager.controller("replica-sets", REPLICA_SET, reconciler, watches=watches, workers=2)


class ReplicaSets:
    """Reconciles ReplicaSets: their pods and their status."""

    def __init__(
        self,
        replica_sets: Lister,
        pods: Lister,
        recorder: EventRecorder,
        *,
        now: Callable[[], float] = time.time,
    ) -> None:
        self._replica_sets = replica_sets
        self._pods = pods
        self._recorder = recorder
        self._now = now

    def replica_sets_of(self, pod: Object) -> Iterable[ObjectKey]:
        """The key of the ReplicaSet that controls the pod, or of those that may adopt it."""
        if pod.controller is not None:
            return owners(REPLICA_SET)(pod)
        others = self._replica_sets.list(namespace=pod.namespace)
        return [
            replica_set.key
            for replica_set in others
            if LabelSelector.from_dict(replica_set["spec"]["selector"]).matches(pod.labels)
        ]

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        """Reconcile one ReplicaSet. Raises the error of the first pod that could not be created or deleted."""
        cached = self._replica_sets.get(key)
        if cached is None:
            return None
        pods = [
            pod
            for controller in (cached.uid, without_controller(key.namespace))
            for pod in self._pods.by_index(CONTROLLER_INDEX, controller)
        ]
        owned = ControllerRefManager(context.client, cached, cached["spec"]["selector"]).claim(pods)
        found = plan(cached.to_dict(), owned, self._now())
        failure: ApiError | None = None
        try:
            self._execute(cached, found, context)
        except ApiError as error:
            failure = error
        self._write_status(cached, found, failure, context)
        if failure is not None:
            raise failure
        return None if found.wake is None else Result(requeue_after=max(0.0, found.wake - self._now()))

    def _execute(self, replica_set: Object, found: ReplicaSetPlan, context: Context) -> None:
        pods = PodControl(context.client, self._recorder, replica_set)

        def create() -> None:
            context.check()
            pods.create(replica_set["spec"]["template"])

        _, error = slow_start_batch(found.create, create)
        if isinstance(error, ApiError) and error.has_cause("NamespaceTerminating"):
            return  # the ReplicaSet is about to be deleted too
        if error is not None:
            raise error
        for surplus in found.delete:
            context.check()
            pods.delete(surplus)

    def _write_status(
        self, replica_set: Object, found: ReplicaSetPlan, failure: ApiError | None, context: Context
    ) -> None:
        reason = "FailedCreate" if found.create else "FailedDelete"
        before: dict[str, Any] = replica_set.to_dict().get("status") or {}
        after = conditions(before, None if failure is None else (reason, failure.message), self._now())
        status = {**found.status, "conditions": after} if after or before.get("conditions") else found.status
        if same_status(status, before):
            return
        metadata = {"resourceVersion": replica_set.resource_version}
        resource = context.client.resource(REPLICA_SET)
        try:
            resource.patch(replica_set.key, {"metadata": metadata, "status": status}, subresource="status")
        except (ConflictError, NotFoundError) as error:
            context.log.debug("updating the status of ReplicaSet %s failed: %s", replica_set.key, error)
