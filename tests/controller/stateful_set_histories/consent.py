"""`Consent`: decides whether the user has asked for the deletion of a pod or a claim, or was warned of it. Pure.

The user records each action before sending it. When a round has converged, the next one begins with a new `Consent`,
so that an action never explains a deletion in a later round.
"""

from dataclasses import dataclass, field

from informers import Object
from tests.controller.stateful_set_histories.world import ordinal


@dataclass
class Consent:
    """The actions of the current round.

    The operator and the StatefulSet controller may skip a value that is soon changed again, or act on it late. So each
    value that a field has had in the round counts.
    """

    replicas: list[int]
    partition: int
    """The lowest partition."""
    deleting_policies: set[str]
    """Those of "whenDeleted" and "whenScaled" that have been set to Delete."""
    announcement: str = ""
    """What ``pysedna diff`` has said, if that covers a restart."""
    announced_pods: set[str] = field(default_factory=set)
    """The names of the pods whose deletion the diff has shown one by one, as it does in the middle of a replacement."""
    has_rollout_by_others: bool = False
    """Whether someone has run ``kubectl rollout restart``, or has lowered the partition with kubectl."""
    has_lost_fields: bool = False
    """Whether the user has made the operator create the StatefulSet anew, which loses the fields of others."""
    has_deleted_database: bool = False
    orphaned: set[str] = field(default_factory=set)
    """The uids of the StatefulSets that the user has deleted with ``--cascade=orphan``."""
    deleted_pods: set[str] = field(default_factory=set)
    """The uids of the pods that the user has deleted."""

    def for_claim(self, claim: Object) -> str:
        """Return why the claim may be deleted; "" if it may not."""
        if "whenScaled" in self.deleting_policies and self._is_scaled_away(claim):
            return "the user has scaled down with whenScaled: Delete"
        if "whenDeleted" in self.deleting_policies and self.has_deleted_database:
            return "the user has deleted the Database with whenDeleted: Delete"
        if "whenDeleted" in self.deleting_policies and self._was_missed(claim):
            return "the user has deleted the StatefulSet with whenDeleted: Delete while its controller was busy"
        return ""

    def for_pod(self, pod: Object) -> str:
        """Return why the pod may be deleted; "" if it may not."""
        reasons = {
            "the user has deleted the pod": pod.uid in self.deleted_pods,
            "the user has deleted the Database": self.has_deleted_database,
            "the user has deleted the StatefulSet while its controller was busy": self._was_missed(pod),
            # A pod that is added in this round may not have existed at the time of the diff.
            "the user has added or removed this replica": ordinal(pod) >= min(self.replicas),
            "others have started a rollout": self.has_rollout_by_others and ordinal(pod) >= self.partition,
            "the fields of others were lost with the StatefulSet": self.has_lost_fields,
            "diff has shown the deletion of this pod": pod.name in self.announced_pods,
            f"diff has said: {self.announcement}": bool(self.announcement),
        }
        return next((reason for reason, applies in reasons.items() if applies), "")

    def _is_scaled_away(self, claim: Object) -> bool:
        steps = zip(self.replicas, self.replicas[1:], strict=False)
        return any(after <= ordinal(claim) < before for before, after in steps)

    def _was_missed(self, obj: Object) -> bool:
        """Whether the StatefulSet controller has tied `obj` to a StatefulSet after the user has orphaned its pods."""
        return any(
            reference["uid"] in self.orphaned for reference in obj.to_dict()["metadata"].get("ownerReferences", ())
        )
