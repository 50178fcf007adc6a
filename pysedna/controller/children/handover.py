"""`Handover` takes the pods and claims of a StatefulSet over to the one that replaces it, see `replacement`.

The operator may be killed between the deletion and the creation, and the owner may be edited or deleted meanwhile. So
we first *hold* each pod: it gets a label by which we find it again, the size of its StatefulSet, and a reference to the
owner, with which it is deleted. Once there is a StatefulSet again, each pod is either adopted and released, or deleted.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from itertools import count
from typing import TYPE_CHECKING

from informers import ApiError, LabelSelector, Object, ObjectKey
from informers.kinds import POD
from informers.objects.views import Json
from pysedna.controller.children import plan
from pysedna.controller.children.desired import Desired
from pysedna.controller.children.marks import HELD_FOR, REPLICAS
from pysedna.controller.children.pause import is_paused
from pysedna.controller.children.replacement import CLAIM, STATEFUL_SET, misfit, size, storage
from pysedna.controller.errors import TemporaryError
from pysedna.controller.reconcile.caches import get_live

if TYPE_CHECKING:
    from pysedna.controller.children.writer import ChildWriter

_POLL_SECONDS = 10.0  # pods are not watched, and not every change of one shows in the status of its StatefulSet


def applies_to(child: Desired) -> bool:
    """Whether `child` is a StatefulSet that may be replaced."""
    return child.owns.replace and child.id[:2] == STATEFUL_SET


class Handover:
    """The steps before, at and after the replacement of a StatefulSet. Each can be repeated."""

    def __init__(self, writer: ChildWriter) -> None:
        self._writer = writer

    def prepare(self, child: Desired, stored: Object) -> None:
        """Enlarge the claims and hold the pods. If a claim cannot grow, this raises, and nothing is deleted."""
        self._writer.memory.handed_over.pop(child.id, None)
        spec = stored.to_dict()["spec"]
        self._grow_claims(stored.key, spec | child.manifest["spec"])
        for pod in self._pods(stored.key, str(LabelSelector.from_dict(spec["selector"]))):
            self._writer.remove(pod, partial(plan.hold, self._writer.owner, stored))

    def with_replicas(self, child: Desired, creation: plan.Write) -> plan.Write:
        """Return `creation` with the size of the previous StatefulSet, if the manifest leaves that to an autoscaler.

        With the default of 1, the other pods would be removed, and with ``whenScaled: Delete`` their claims too.
        """
        spec = creation.body.get("spec", {})
        if "replicas" in spec or not (held := self._held(child.id.key)):
            return creation
        replicas = max(int(pod.annotations.get(REPLICAS, 1)) for pod in held)
        return replace(creation, body=creation.body | {"spec": spec | {"replicas": replicas}})

    def is_due(self, child: Desired, stored: Object | None) -> bool:
        """Whether `finish` may have work to do. After a restart, it checks each StatefulSet once."""
        if not applies_to(child) or stored is None or stored.deletion_timestamp is not None or is_paused(stored):
            return False
        return self._writer.memory.handed_over.get(child.id) != (stored.uid, stored.generation)

    def finish(self, child: Desired, stored: Object) -> str:
        """Release or delete the held pods, and enlarge the remaining claims. Return what `stored` still waits for."""
        spec, waiting = stored.to_dict()["spec"], ""
        for pod in self._held(stored.key):
            left = self._writer.remove(pod, partial(plan.let_go, self._writer.owner, spec))
            if left is not None and HELD_FOR in left.labels:
                state = "is terminating" if left.deletion_timestamp else "has not been adopted yet"
                waiting = waiting or f"the pod {pod.name} of its predecessor {state}"
        if waiting := waiting or self._pod_in_the_way(stored.key, spec):
            self._writer.delays.append(_POLL_SECONDS)
        elif self._grow_claims(stored.key, spec):
            self._writer.memory.handed_over[child.id] = stored.uid, stored.generation
        return waiting

    def _pod_in_the_way(self, key: ObjectKey, spec: Json) -> str:
        """Describe a pod that was orphaned by someone else. We have not held it, so it is not ours to delete."""
        for ordinal in _ordinals(spec):
            pod = get_live(self._writer.resource(POD), ObjectKey(key.namespace, f"{key.name}-{ordinal}"))
            if pod is not None and pod.controller is None and (obstacle := misfit(pod.to_dict(), spec)):
                return f"it cannot adopt the pod {pod.name}, because {obstacle}: delete the pod, which keeps its claims"
        return ""

    def _grow_claims(self, key: ObjectKey, spec: Json) -> bool:
        """Enlarge the claims that are smaller than their template. Return False if one has to be bound first."""
        claims, ordinals, is_done = self._writer.resource(CLAIM), _ordinals(spec), True
        for template in spec.get("volumeClaimTemplates", ()):
            for ordinal in count(ordinals.start):
                name = f"{template['metadata']['name']}-{key.name}-{ordinal}"
                found = get_live(claims, ObjectKey(key.namespace, name))
                # Claims outlive a scale-down, so go on beyond the replicas until one is missing.
                if found is None and ordinal not in ordinals:
                    break
                if found is not None and size(claim := found.to_dict()) < size(template):
                    if claim.get("status", {}).get("phase") == "Bound":
                        self._grow(found, storage(template))
                    else:
                        is_done = False
        return is_done

    def _grow(self, claim: Object, quantity: str) -> None:
        try:
            self._writer.remove(claim, partial(plan.enlarge, quantity))
        except ApiError as error:
            if error.retriable:
                raise
            raise TemporaryError(f"{CLAIM[1]} {claim.key} cannot grow to {quantity}: {error}") from error

    def _held(self, key: ObjectKey) -> list[Object]:
        return self._pods(key, f"{HELD_FOR}={key.name}")

    def _pods(self, key: ObjectKey, selector: str) -> list[Object]:
        return [*self._writer.resource(POD).iterate(namespace=key.namespace, label_selector=selector)]


def _ordinals(spec: Json) -> range:
    start = spec.get("ordinals", {}).get("start", 0)
    return range(start, start + spec["replicas"])
