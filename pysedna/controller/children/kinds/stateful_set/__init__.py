"""`StatefulSetRules`: hands the pods and claims of a StatefulSet over to the StatefulSet that replaces it.

The operator may be killed between the deletion and the creation, and the owner may be edited or deleted meanwhile. So
we first *hold* each pod: it gets a label by which we find it again, and a reference to the owner, with which it is
deleted. Once there is a StatefulSet again, each pod is either adopted and released, or deleted. If an autoscaler sets
the replicas, an annotation of the owner has their number meanwhile, because there may be no pod.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import count

from informers import ApiError, GroupVersionKind, Json, LabelSelector, Object, ObjectKey
from informers.kinds import POD
from pysedna.controller.children.desired import Desired
from pysedna.controller.children.kinds.rules import KindRules
from pysedna.controller.children.kinds.stateful_set.pods import (
    CLAIM,
    enlarge,
    hold,
    let_go,
    misfit,
    replacement,
    shrinkage,
    size,
    storage,
)
from pysedna.controller.children.marks import HELD_FOR, REPLICAS
from pysedna.controller.children.pause import is_paused
from pysedna.controller.children.plan import Write
from pysedna.controller.children.replacement import Replacement
from pysedna.controller.errors import TemporaryError
from pysedna.controller.loop.caches import get_live
from pysedna.controller.loop.watches import Owns

_POLL_SECONDS = 10.0  # pods are not watched, and not every change of one shows in the status of its StatefulSet


class StatefulSetRules(KindRules):
    """The steps before, at and after the replacement of a StatefulSet. Each can be repeated."""

    @staticmethod
    def annotates_owner(owns: Owns) -> bool:
        """See `KindRules`."""
        return owns.replace

    @staticmethod
    def other_requests(owns: Owns) -> dict[GroupVersionKind, list[str]]:
        """See `KindRules`."""
        return {POD: ["get", "list", "patch", "delete"], CLAIM: ["get", "patch"]} if owns.replace else {}

    @staticmethod
    def replacement(stored: Object, manifest: Json) -> Replacement:
        """See `KindRules`."""
        return replacement(stored, manifest)

    def before_deletion(self, child: Desired, stored: Object) -> None:
        """Enlarge the claims and hold the pods. If a claim cannot grow, this raises, and nothing is deleted."""
        self._client.memory.handed_over.pop(child.id, None)
        old = stored.to_dict()["spec"]
        new = old | child.manifest["spec"]
        for template, claim in self._claims(stored.key, new):
            if obstacle := shrinkage(old, template, claim):
                raise TemporaryError(f"{child.id} is not replaced, because {obstacle}: undo the change")
        self._grow_claims(stored.key, new)
        if "replicas" not in child.manifest["spec"]:
            self._owner.annotate(_annotation(stored.key), str(old["replicas"]))
        for pod in self._pods(stored.key, LabelSelector.from_dict(old["selector"])):
            self._client.change(pod, partial(hold, self._owner.latest, stored))

    def before_creation(self, child: Desired, creation: Write) -> Write:
        """Return `creation` with the size of the previous StatefulSet, if the manifest leaves that to an autoscaler.

        With the default of 1, the other pods would be removed, and with ``whenScaled: Delete`` their claims too.
        """
        key, spec = child.id.key, creation.body.get("spec", {})
        if not child.owns.replace or "replicas" in spec or not spec.get("selector"):
            return creation
        owner = self._owner.read_live() or self._owner.obj
        recorded = owner.annotations.get(_annotation(key), "")
        sizes = [int(recorded)] if recorded.isdecimal() else []
        # Nothing is recorded if a user has deleted the StatefulSet with --cascade=orphan.
        for pod in self._pods(key, LabelSelector.from_dict(spec["selector"])):
            name, _, ordinal = pod.name.rpartition("-")
            if name == key.name and ordinal.isdecimal() and pod.controller is None and not pod.deletion_timestamp:
                sizes.append(max(int(ordinal) + 1 - _first_ordinal(spec), 1))
        return replace(creation, body=creation.body | {"spec": spec | {"replicas": max(sizes)}}) if sizes else creation

    def needs_follow_up(self, child: Desired, stored: Object) -> bool:
        """See `KindRules`. After a restart, each StatefulSet that may be replaced is checked once."""
        if not child.owns.replace or stored.deletion_timestamp is not None or is_paused(stored):
            return False
        return self._client.memory.handed_over.get(child.id) != (stored.uid, stored.generation)

    def follow_up(self, child: Desired, stored: Object) -> str:
        """Release or delete the held pods, and enlarge the remaining claims. Return what `stored` still waits for."""
        spec, waiting = stored.to_dict()["spec"], ""
        self._owner.annotate(_annotation(stored.key), "")
        for pod in self._pods(stored.key, f"{HELD_FOR}={stored.name}"):
            left = self._client.change(pod, partial(let_go, self._owner.latest, spec))
            if left is not None and HELD_FOR in left.labels:
                state = "is paused" if is_paused(left) else "has not been adopted yet"
                state = "is terminating" if left.deletion_timestamp else state
                waiting = waiting or f"the pod {pod.name} of its predecessor {state}"
        if waiting := waiting or self._pod_in_the_way(stored.key, spec):
            self._owner.delays.append(_POLL_SECONDS)
        elif self._grow_claims(stored.key, spec):
            self._client.memory.handed_over[child.id] = stored.uid, stored.generation
        return waiting

    def _pod_in_the_way(self, key: ObjectKey, spec: Json) -> str:
        """Describe a pod that was orphaned by someone else. We have not held it, so it is not ours to delete."""
        for ordinal in _ordinals(spec):
            pod = get_live(self._client.resource(POD), ObjectKey(key.namespace, f"{key.name}-{ordinal}"))
            if pod is not None and pod.controller is None and (obstacle := misfit(pod.to_dict(), spec)):
                return f"it cannot adopt the pod {pod.name}, because {obstacle}: delete the pod, which keeps its claims"
        return ""

    def _grow_claims(self, key: ObjectKey, spec: Json) -> bool:
        """Enlarge the claims that are smaller than their template. Return False if one has to be bound first."""
        small = [(template, claim) for template, claim in self._claims(key, spec) if size(claim) < size(template)]
        if paused := [claim.key for _, claim in small if is_paused(claim)]:
            raise TemporaryError(f"{CLAIM[1]} {paused[0]} cannot grow, because it is paused")
        bound = [(template, claim) for template, claim in small if claim.get("status", {}).get("phase") == "Bound"]
        for template, claim in bound:
            self._grow(claim, storage(template))
        return len(bound) == len(small)

    def _claims(self, key: ObjectKey, spec: Json) -> Iterator[tuple[Json, Object]]:
        """Yield each existing claim after its template."""
        claims, ordinals = self._client.resource(CLAIM), _ordinals(spec)
        for template in spec.get("volumeClaimTemplates", ()):
            for ordinal in count(ordinals.start):
                name = f"{template['metadata']['name']}-{key.name}-{ordinal}"
                if (found := get_live(claims, ObjectKey(key.namespace, name))) is not None:
                    yield template, found
                elif ordinal not in ordinals:  # claims outlive a scale-down, so go on until one is missing
                    break

    def _grow(self, claim: Object, quantity: str) -> None:
        try:
            self._client.change(claim, partial(enlarge, quantity))
        except ApiError as error:
            if error.retriable:
                raise
            raise TemporaryError(f"{CLAIM[1]} {claim.key} cannot grow to {quantity}: {error}") from error

    def _pods(self, key: ObjectKey, selector: LabelSelector | str) -> list[Object]:
        return [*self._client.resource(POD).iterate(namespace=key.namespace, label_selector=selector)]


def _annotation(key: ObjectKey) -> str:
    """Return the name of the owner's annotation with the replicas of this StatefulSet."""
    return f"{key.namespace}{REPLICAS}{key.name}"


def _first_ordinal(spec: Json) -> int:
    return int(spec.get("ordinals", {}).get("start", 0))


def _ordinals(spec: Json) -> range:
    return range(_first_ordinal(spec), _first_ordinal(spec) + spec["replicas"])
