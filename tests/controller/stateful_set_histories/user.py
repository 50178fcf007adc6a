"""`User`: everyone but the operator who changes a Database or its StatefulSet, including the autoscaler."""

import random
import re
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import msgspec

from informers import ConflictError, NotFoundError, Object
from informers.kinds import POD
from informers.objects.views import Json
from pysedna.controller.children.model.tracking import HELD_FOR, PAUSED
from pysedna.controller.diff.effects import Effect
from pysedna.controller.diff.report import Preview
from tests.controller.histories.world import condition
from tests.controller.stateful_set_histories import backup
from tests.controller.stateful_set_histories.consent import Consent
from tests.controller.stateful_set_histories.operator import DatabaseSpec, Operator
from tests.controller.stateful_set_histories.world import (
    DATABASE,
    NAME,
    RESTARTED_AT,
    STATEFUL_SET,
    State,
    World,
    image,
    ordinal,
    shared_fields,
)

_POLICIES = ("Delete", "Retain")
_MUTABLE = {
    "image": ("db:1", "db:2", "db:3"),
    "when_deleted": _POLICIES,
    "when_scaled": _POLICIES,
    "min_ready_seconds": (0, 1),
}
_IMMUTABLE = {
    "pod_management_policy": ("OrderedReady", "Parallel"),
    "service_name": ("first", "second"),
    "track": ("blue", "green"),
    "volumes": (("data",), ("data", "logs")),
}
_CHOICES: dict[str, tuple[Any, ...]] = {**_MUTABLE, **_IMMUTABLE, "replicas": (1, 2, 3), "partition": (0, 1, 2)}


class User:
    """Acts at random, and keeps track of what the result must be."""

    def __init__(self, world: World, operator: Operator) -> None:
        self._world, self._scenario, self._operator = world, world.scenario, operator
        self._dice = dice = random.Random(f"user {world.scenario.seed}")
        self._databases, self._sets = world.client.resource(DATABASE), world.client.resource(STATEFUL_SET)
        self.spec = DatabaseSpec(
            image="db:1",
            replicas=dice.choice((2, 3)),
            partition=dice.choice((0, 0, 1, 2)),
            when_deleted=dice.choice(("Delete", *_POLICIES)),
            when_scaled=dice.choice(("Delete", *_POLICIES)),
            min_ready_seconds=0,
            gibibytes=1,
            volumes=("data",),
            pod_management_policy=dice.choice(_IMMUTABLE["pod_management_policy"]),
            service_name="first",
            track="blue",
        )
        """The spec of the Database. Its replicas and partition are also those that others set on the StatefulSet."""
        self.fields_of_others: Json = {}
        """Those of the `shared_fields` that others have set on the StatefulSet, and that it must still have."""
        self.held_images: dict[int, str] = {}
        """By ordinal, the images that a partition has held back since the beginning of the round."""
        self.consent = self._new_consent()
        self._actions: list[str] = []
        self._has_removed_stateful_set = False
        self._restarts = 0
        self._surplus: dict[str, str] = {}  # the pods that the last scaling removes: {uid: uid of the StatefulSet}

    def begin_round(self, state: State, *, is_waiting: bool) -> None:
        """Forget the actions of the last round, unless a replacement `is_waiting` and has yet to carry them out."""
        assert state.stateful_set is not None
        if not is_waiting:
            self.consent, self._has_removed_stateful_set = self._new_consent(), False
        self._actions = []
        self.held_images = {ordinal(pod): image(pod) for pod in state.held_pods(self.spec.partition)}

    def describe_round(self) -> str:
        return "; ".join(self._actions) or "no action"

    def create(self) -> None:
        self._note("creations", f"create {self.spec}")
        metadata = {"name": NAME, "namespace": self._world.namespace, "labels": self._world.labels}
        self._databases.create({"metadata": metadata, "spec": msgspec.to_builtins(self.spec)})

    def act(self) -> None:
        """Take one random action."""
        weights: dict[Callable[[], None], float] = {
            lambda: self._edit("image"): 3,
            lambda: self._edit("gibibytes"): 3,
            lambda: self._edit(self._dice.choice([*_MUTABLE])): 2,
            lambda: self._edit(*self._dice.sample(self._editable_fields(), 2)): 2,
            lambda: self._edit("pod_management_policy"): 4 * self._scenario.replaces,
            lambda: self._edit(self._dice.choice([*_IMMUTABLE])): 3 * self._scenario.replaces,
            self._scale: 3,
            self._move_partition: 2.5,
            self._restart_rollout: 1.5,
            self._orphan: 1,
        }
        self._dice.choices([*weights], [*weights.values()])[0]()

    def replace_again(self) -> None:
        """Edit an immutable field, which may meet the StatefulSet while it is still being replaced."""
        self._edit("pod_management_policy")

    def lift_partition(self) -> None:
        self._move_partition(0)

    def restore(self) -> None:
        """Move the history into its second namespace, with a backup and a restore."""
        world, old_namespace = self._world, self._world.namespace
        self._note("restores", "restore")
        saved = backup.save(world)
        self._operator.stop()
        world.namespace = world.namespaces[1]
        world.sweep(old_namespace)
        self._operator.start()
        self._lose_fields_of_others(*saved[STATEFUL_SET])
        for kind, objects in saved.items():
            if kind == STATEFUL_SET:
                time.sleep(self._dice.choice((0, 0.3, 1.5)))  # the kinds in between
            for obj in objects:
                backup.restore(world, kind, obj)

    def delete_database(self) -> None:
        self._note("deletions", "delete the Database")
        self.consent.has_deleted_database = True
        self._databases.delete(self._world.key)

    def follow_advice(self, state: State) -> None:
        """Delete the ownerless pods that Ready or the guide tells a user to delete.

        The user does this only after orphaning or restoring the StatefulSet. The operator must handle all other pods.
        """
        message = condition(state.database, "Ready").get("message", "") if state.database else ""
        names = re.findall(r"the pod (\S+),.*delete the pod", message)
        if state.stateful_set is not None:
            spec = state.stateful_set["spec"]
            strays = [pod for pod in state.pods if not spec["selector"]["matchLabels"].items() <= pod.labels.items()]
            # Ready has room for one message, so this wait hides the advice about pods that the selector does not match.
            if "has to be replaced, but the partition" in message:
                names = [pod.name for pod in strays]
            # Ready never names a pod beyond the replicas. The guide asks the user to delete such a pod.
            names += [pod.name for pod in strays if ordinal(pod) >= spec["replicas"] and HELD_FOR not in pod.labels]
        for pod in state.pods if self._has_removed_stateful_set else ():
            if pod.name in names and pod.controller is None and pod.uid not in self.consent.deleted_pods:
                self._world.log("user", f"deletes the pod {pod.name}, which the StatefulSet cannot adopt")
                self.consent.deleted_pods.add(pod.uid)
                with suppress(NotFoundError, ConflictError):
                    self._world.client.resource(POD).delete(pod.key, uid=pod.uid)

    def repeat_lost_writes(self, state: State) -> bool:
        """Set the replicas and the partition again if they may have been lost. Return whether that was needed."""
        if any(self._has_escaped_scale_down(pod) for pod in state.pods):
            self.fields_of_others.pop("replicas", None)
        desired = {"replicas": self.spec.replicas, "partition": self.spec.partition}
        lost = [name for name in desired if self._is_set_by_others(name) and name not in self.fields_of_others]
        for name in lost:
            self._world.log("user", f"sets {name}={desired[name]} on the StatefulSet")
            self._set_as_others(name, desired[name])
        return bool(lost)

    def _has_escaped_scale_down(self, pod: Object) -> bool:
        """Whether a new StatefulSet has adopted a pod that its predecessor had yet to remove."""
        return pod.uid in self._surplus and pod.controller is not None and pod.controller.uid != self._surplus[pod.uid]

    def _new_consent(self) -> Consent:
        return Consent([self.spec.replicas], self.spec.partition, _deleting_policies(self.spec))

    def _note(self, counter: str, action: str) -> None:
        self._world.counts[counter] += 1
        self._world.log("user", action)
        self._actions.append(action)

    def _is_set_by_others(self, name: str) -> bool:
        by_others = {
            "replicas": self._scenario.replicas != "desired",
            "partition": self._scenario.partition_by == "others",
        }
        return by_others.get(name, False)

    def _editable_fields(self) -> list[str]:
        names = [name for name in _CHOICES if self._scenario.replaces or name not in _IMMUTABLE]
        return ["gibibytes", *(name for name in names if not self._is_set_by_others(name))]

    def _another_value(self, name: str) -> Any:
        current = getattr(self.spec, name)
        if name == "gibibytes":
            return current + 1
        return self._dice.choice([value for value in _CHOICES[name] if value != current])

    def _desire(self, changes: Json) -> None:
        """Record new values of the spec. Call this before anyone can act on them."""
        self.spec = spec = msgspec.structs.replace(self.spec, **changes)
        self.consent.replicas.append(spec.replicas)
        self.consent.partition = min(self.consent.partition, spec.partition)
        self.consent.deleting_policies |= _deleting_policies(spec)
        # A pod whose image is desired again is no longer held back.
        kept = min(spec.partition, spec.replicas)
        self.held_images = {
            number: held for number, held in self.held_images.items() if number < kept and held != spec.image
        }

    def _edit(self, *names: str, **values: Any) -> None:
        """Edit the Database and pause it with the same request, run the diff, and only then release the Database."""
        changes = {name: self._another_value(name) for name in names} | values
        self._note("edits", "edit " + ", ".join(f"{name}={value}" for name, value in changes.items()))
        self._databases.patch(self._world.key, {"metadata": {"annotations": {PAUSED: "true"}}, "spec": changes})
        self._read_diff(self._operator.preview())
        self._desire(changes)
        self._databases.patch(self._world.key, {"metadata": {"annotations": {PAUSED: None}}})

    def _read_diff(self, preview: Preview) -> None:
        effects = [effect for change in preview.changes for effect in change.effects]
        shown = [f"{each.action} {each.kind} {each.name} {[*map(str, each.effects)]}" for each in preview.changes]
        self._world.log(
            "diff", f"not previewed: {preview.error}" if preview.error else "; ".join(shown) or "no changes"
        )
        self._world.counts["edits that were not previewed"] += bool(preview.error)
        if preview.error or Effect.RESTART in effects:
            self.consent.announcement = preview.error or Effect.RESTART
        deletions = [each for each in preview.changes if (each.action, each.kind) == ("delete", "Pod")]
        self.consent.announced_pods |= {each.name for each in deletions}

    def _scale(self) -> None:
        if not self._is_set_by_others("replicas"):
            self._edit("replicas")
            return
        replicas = self._another_value("replicas")
        self._note("autoscalings", f"autoscale to {replicas}")
        self._desire({"replicas": replicas})
        self._set_as_others("replicas", replicas)

    def _move_partition(self, partition: int | None = None) -> None:
        partition = self._another_value("partition") if partition is None else partition
        if not self._is_set_by_others("partition"):
            self._edit(partition=partition)
            return
        self._note("partitions set by others", f"kubectl patch partition={partition}")
        self.consent.has_rollout_by_others |= partition < self.spec.partition
        self._desire({"partition": partition})
        self._set_as_others("partition", partition)

    def _restart_rollout(self) -> None:
        self._note("rollout restarts", "kubectl rollout restart")
        self.consent.has_rollout_by_others = True
        self._restarts += 1
        self._set_as_others("restartedAt", f"2026-01-01T00:{self._restarts:02}:00Z")

    def _set_as_others(self, name: str, value: object) -> None:
        """Set one of the `shared_fields`. The write is lost if the StatefulSet is missing or is being deleted."""
        spec = {
            "replicas": {"replicas": value},
            "partition": {"updateStrategy": {"rollingUpdate": {"partition": value}}},
            "restartedAt": {"template": {"metadata": {"annotations": {RESTARTED_AT: value}}}},
        }[name]
        self.fields_of_others.pop(name, None)
        before = self._world.find(STATEFUL_SET)
        if before is not None and not before.deletion_timestamp:
            subresource, manager = ("scale", "autoscaler") if name == "replicas" else (None, f"kubectl-{name}")
            with suppress(NotFoundError):
                self._sets.patch(before.key, {"spec": spec}, subresource=subresource, field_manager=manager)
            after = self._world.find(STATEFUL_SET)
            if after is not None and after.uid == before.uid and not after.deletion_timestamp:
                self.fields_of_others[name] = value
                if name == "replicas":
                    self._surplus = {pod.uid: after.uid for pod in self._world.list(POD) if ordinal(pod) >= value}
                return
        self._world.log("user", f"may have failed to set {name}, because the StatefulSet is being replaced")
        # A diff that has seen the lost partition may have announced too little, through no fault of its own.
        self.consent.has_lost_fields |= name == "partition"

    def _orphan(self) -> None:
        stored = self._world.find(STATEFUL_SET)
        if stored is None or stored.deletion_timestamp:
            return
        self._note("orphaned StatefulSets", "kubectl delete statefulset --cascade=orphan")
        self.consent.orphaned.add(stored.uid)
        self._lose_fields_of_others(stored)
        with suppress(NotFoundError, ConflictError):
            self._sets.delete(stored.key, uid=stored.uid, propagation="Orphan")

    def _lose_fields_of_others(self, stateful_set: Object) -> None:
        """Record that the operator may have to create the StatefulSet from its manifest alone."""
        has_partition = self._is_set_by_others("partition") and self.spec.partition > 0
        self.consent.has_lost_fields |= has_partition or bool(shared_fields(stateful_set)["restartedAt"])
        self.fields_of_others, self.held_images = {}, {}
        self._has_removed_stateful_set = True


def _deleting_policies(spec: DatabaseSpec) -> set[str]:
    policies = {"whenDeleted": spec.when_deleted, "whenScaled": spec.when_scaled}
    return {name for name, policy in policies.items() if policy == "Delete"}
