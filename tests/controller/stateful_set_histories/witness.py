"""`Witness`: watches the objects of a history, and reports each deletion of a pod or a claim that lacks consent.

The state at the end would not show those deletions, because the StatefulSet controller creates both again.
"""

from informers import Object
from informers.kinds import POD
from tests.controller.histories.watches import Watches
from tests.controller.histories.world import condition, describe
from tests.controller.stateful_set_histories.user import User
from tests.controller.stateful_set_histories.world import (
    CLAIM,
    DATABASE,
    STATEFUL_SET,
    State,
    World,
    image,
    revision,
    shared_fields,
)


class Witness:
    """Logs the changes in the current namespace of a world, until `close`."""

    def __init__(self, world: World, user: User) -> None:
        self._world, self._user = world, user
        self._existing: dict[str, Object] = {}  # by uid
        self._summaries: dict[str, str] = {}
        self._deleted: set[str] = set()
        self._watches = Watches(world.client, (DATABASE, STATEFUL_SET, POD, CLAIM), world.selector, self._record)

    def close(self) -> None:
        self._watches.close()

    def state(self) -> State:
        """Return the objects as the watches have delivered them. All deletions until then have been judged."""
        objects = [obj for obj in self._existing.copy().values() if obj.namespace == self._world.namespace]
        databases, sets, pods, claims = (
            sorted((obj for obj in objects if obj.kind == kind[1]), key=lambda obj: obj.name)
            for kind in (DATABASE, STATEFUL_SET, POD, CLAIM)
        )
        return State(next(iter(databases), None), next(iter(sets), None), pods, claims)

    def _record(self, event_type: str, obj: Object) -> None:
        if obj.namespace != self._world.namespace:
            return
        is_gone = event_type == "DELETED"
        summary = "is gone" if is_gone else _summary(obj)
        if summary != self._summaries.get(obj.uid):
            self._summaries[obj.uid] = summary
            self._world.log("witness", f"{describe(obj)} {summary}")
        if (is_gone or obj.deletion_timestamp) and obj.uid not in self._deleted:
            self._deleted.add(obj.uid)
            self._judge_deletion(obj)
        if is_gone:
            self._existing.pop(obj.uid, None)
        else:
            self._existing[obj.uid] = obj

    def _judge_deletion(self, obj: Object) -> None:
        world, consent = self._world, self._user.consent
        if obj.kind == CLAIM[1]:
            counter, problem, reason = "deleted claims", "lost claim", consent.for_claim(obj)
        elif obj.kind == POD[1]:
            counter, problem, reason = "deleted pods", "unannounced restart", consent.for_pod(obj)
        else:
            world.counts["replacements"] += obj.kind == STATEFUL_SET[1] and self._is_replaced(obj)
            return
        world.counts[counter] += 1
        if reason:
            world.log("witness", f"{describe(obj)} may be deleted: {reason}")
        else:
            world.report(f"{problem}: {describe(obj)} is deleted after {self._user.describe_round()}")

    def _is_replaced(self, stateful_set: Object) -> bool:
        consent = self._user.consent
        return stateful_set.uid not in consent.orphaned and not consent.has_deleted_database


def _summary(obj: Object) -> str:
    """Return the fields of an object that help to understand a history."""
    content = obj.to_dict()
    spec, status = content["spec"], content.get("status", {})
    owners = [f"{each['kind']} {each['uid'][:8]}" for each in content["metadata"].get("ownerReferences", ())]
    parts: list[object] = ["terminating"] if obj.deletion_timestamp else []
    if obj.kind == DATABASE[1]:
        ready = condition(obj, "Ready")
        parts += [f"generation {status.get('observedGeneration')}/{obj.generation}"]
        parts += [f"Ready={ready.get('status')} {ready.get('message', '')}"]
    elif obj.kind == STATEFUL_SET[1]:
        parts += [f"generation {status.get('observedGeneration')}/{obj.generation}", image(spec["template"])]
        parts += [f"{name}={value}" for name, value in shared_fields(obj).items()]
        parts += [f"{name}={value}" for name, value in spec["persistentVolumeClaimRetentionPolicy"].items()]
        parts += [f"revision {status.get('currentRevision')} -> {status.get('updateRevision')}"]
    elif obj.kind == POD[1]:
        parts += [image(content), revision(obj), f"owners {owners}"]
    else:
        parts += [status.get("phase"), spec["resources"]["requests"]["storage"], f"owners {owners}"]
    return ", ".join(map(str, parts))
