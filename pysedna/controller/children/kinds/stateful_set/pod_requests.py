"""`PodRequests`: reads and changes the pods of a StatefulSet that is replaced or created. `pods` plans the changes."""

from functools import partial

from informers import (
    Json,
    LabelSelector,
    Object,
    ObjectKey,
)
from informers.kinds import POD
from pysedna.controller.children.kinds.stateful_set import pods
from pysedna.controller.children.model.desired import Desired
from pysedna.controller.children.model.pause import is_paused
from pysedna.controller.children.model.stateful_sets import (
    by_ordinal,
    ordinals,
)
from pysedna.controller.children.model.tracking import HELD_FOR
from pysedna.controller.children.requests.client import ChildClient
from pysedna.controller.loop.watching.caches import get_live

_POD_OF_ANY_SET = "statefulset.kubernetes.io/pod-name"  # a label that the StatefulSet controller gives to each pod


class PodRequests:
    """Reads and changes the pods of an owner's StatefulSets during one reconcile."""

    def __init__(self, client: ChildClient) -> None:
        self._client, self._owner = client, client.owner

    def select(self, key: ObjectKey, selector: LabelSelector | str) -> list[Object]:
        """Return the pods in the namespace of `key` that match `selector`."""
        return [*self._client.resource(POD).iterate(namespace=key.namespace, label_selector=selector)]

    def release(self, stored: Object) -> str:
        """Clean up the pods to which a replacement has added the label `HELD_FOR` and an owner reference.

        A pod that `stored` has adopted loses that label and owner reference. A pod that `stored` cannot use is deleted.
        Return a description of a pod that has the label even after this cleanup, or "" if there is none.
        """
        spec, waiting = stored.to_dict()["spec"], ""
        for pod in self.select(stored.key, f"{HELD_FOR}={stored.name}"):
            left = self._client.change(pod, partial(pods.let_go, self._owner.latest, spec))
            if left is not None and HELD_FOR in left.labels:
                state = "is paused" if is_paused(left) else "has not been adopted yet"
                state = "is terminating" if left.deletion_timestamp else state
                waiting = waiting or f"the pod {pod.name} of its predecessor {state}"
        return waiting

    def in_the_way(self, key: ObjectKey, spec: Json) -> str:
        """Describe an ownerless pod that the StatefulSet cannot use, or return "" if there is none.

        Such a pod was orphaned by another client, not by our replacement, so we must not delete it.
        """
        resource = self._client.resource(POD)
        listed = resource.iterate(namespace=key.namespace, metadata_only=True)
        for ordinal, ownerless in by_ordinal(key.name, (pod for pod in listed if pod.controller is None)).items():
            pod = get_live(resource, ownerless.key) if ordinal in ordinals(spec) else None
            if pod is not None and pod.controller is None and (obstacle := pods.misfit(pod.to_dict(), spec)):
                return f"it cannot adopt the pod {pod.name}, because {obstacle}: delete the pod, which keeps its claims"
        return ""

    def prepare_adoption(self, child: Desired, spec: Json) -> int:
        """Hold the pods that a new StatefulSet cannot use, and return the replicas that it needs for the other pods."""
        key = child.id.key
        candidates = self.select(key, LabelSelector.from_dict(spec["selector"]))
        for pod in candidates if child.owns.replace else ():
            self._client.change(pod, partial(pods.hold_misfit, self._owner.latest, key.name, spec))
        # To find out how many replicas the old StatefulSet had, count its orphaned pods. If the selector has changed,
        # those pods do not match the new selector. So also list the pods of all StatefulSets in the namespace.
        candidates += self._client.resource(POD).iterate(
            namespace=key.namespace, label_selector=_POD_OF_ANY_SET, metadata_only=True
        )
        return pods.replicas_to_adopt(key.name, spec, candidates)
