"""Pure rules that let the generated Secrets of an owner outlive it, if one of its claims in their namespace does.

A volume can hold a database's password, and data that the database's clients have encrypted. We cannot see on which
Secrets a volume depends. Without these Secrets, the next owner with the same name could not use the old volume.

Such a Secret gets the annotation pysedna.io/keep with the value `WITH_CLAIMS`, and from then on is kept like any child
with that annotation. The value shows that the annotation is ours, so that we can remove it again. The claims of a
StatefulSet stay even after that child is pruned, so the annotation `KEPT_FOR` lists the StatefulSets. A name leaves
the list only if we see that the claims now go with their StatefulSet.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from informers import Json, Object
from informers.objects import JsonView
from pysedna.controller.children.model import stateful_sets, tracking
from pysedna.controller.children.model.desired import Desired
from pysedna.controller.children.model.pause import is_paused
from pysedna.controller.children.model.tracking import ChildId, Owner, Relation
from pysedna.controller.children.rules import plan
from pysedna.controller.children.rules.plan import Write
from pysedna.controller.children.rules.retention import KEEP, KEEP_ANNOTATIONS, Retention, retention
from pysedna.controller.loop.watching.watches import Owns

WITH_CLAIMS, KEPT_FOR = "with-claims", "pysedna.io/kept-for"
SECRET = ("", "Secret")
STATEFUL_SET, CLAIM, NAMESPACE = KINDS = ("apps", "StatefulSet"), ("", "PersistentVolumeClaim"), ("", "Namespace")


class Version(NamedTuple):
    """The manifest or the stored state of a child."""

    id: ChildId
    owns: Owns
    data: JsonView

    @property
    def is_kept(self) -> bool:
        return retention(self.id, self.owns, self.data["metadata"].get("annotations") or {}) is Retention.KEEP


@dataclass(slots=True)
class Volumes:
    """Which of the owner's claims in one namespace outlive the owner."""

    has_kept_claim: bool = False
    stateful_sets: dict[str, bool] = field(default_factory=dict)
    """For each StatefulSet that has claims, whether these claims outlive the owner."""


def volumes_by_namespace(children: Collection[Version]) -> defaultdict[str, Volumes]:
    """Return what the `children` of the `KINDS` mean for the Secrets in each namespace."""
    namespaces = [each for each in children if each.id.group_kind == NAMESPACE]
    doomed = {each.id.key.name for each in namespaces} - {each.id.key.name for each in namespaces if each.is_kept}
    found = defaultdict[str, Volumes](Volumes)
    for child in children:
        namespace, name = child.id.key
        if child.id.group_kind == CLAIM:
            found[namespace].has_kept_claim |= child.is_kept
        elif child.id.group_kind == STATEFUL_SET and stateful_sets.templates(spec := child.data.get("spec") or {}):
            outlives = (child.is_kept or not stateful_sets.deletes_claims(spec)) and namespace not in doomed
            found[namespace].stateful_sets[name] = outlives or found[namespace].stateful_sets.get(name, False)
    return found


def marked(secret: Desired, volumes: Volumes) -> Desired:
    """Return the manifest for a new Secret, with our annotations if the Secret has to stay."""
    present: Json = secret.manifest["metadata"].get("annotations", {})
    if not (changes := _changes(secret.owns, present, volumes)).get(KEEP):
        return secret
    metadata = secret.manifest["metadata"] | {"annotations": present | changes}
    return replace(secret, manifest=secret.manifest | {"metadata": metadata})


def next_write(owner: Owner, owns: Owns, volumes: Volumes, stored: Object) -> Write | None:
    """Return the write that updates our annotations on an existing Secret, or None."""
    changes = _changes(owns, stored.annotations, volumes)
    if not changes or is_paused(stored) or tracking.relation(stored, owner) is not Relation.OWN:
        return None
    # If the Secret no longer stays, the next reconcile adds the owner reference.
    release = plan.release(owner, stored) if changes.get(KEEP) else None
    metadata: Json = release.body["metadata"] if release else plan.preconditions(stored)
    metadata["annotations"] = metadata.get("annotations", {}) | changes
    verb = "released" if release else "updated"
    return Write("patch", {"metadata": metadata}, verb, "a generated Secret stays if the claims beside it do")


def _changes(owns: Owns, present: Mapping[str, str], volumes: Volumes) -> dict[str, str | None]:
    """Return the merge patch for the annotations of a Secret. The user's options and annotations take precedence."""
    is_marked = present.get(KEEP) == WITH_CLAIMS
    if not is_marked and any(name in present for name in KEEP_ANNOTATIONS):
        return {}
    is_generated = not owns.update and not owns.prune and owns.keep is None
    known = dict.fromkeys(present.get(KEPT_FOR, "").split(), True) | volumes.stateful_sets
    names = sorted(name for name, outlives in known.items() if outlives)
    desired: dict[str, str | None] = {KEEP: None, KEPT_FOR: None}
    if is_generated and (names or volumes.has_kept_claim):
        desired = {KEEP: WITH_CLAIMS, KEPT_FOR: " ".join(names)}
    elif is_generated and KEPT_FOR not in present:
        return {}  # the first format has no list, so the Secret may stay for a StatefulSet that was pruned
    return {name: value for name, value in desired.items() if present.get(name) != value}
