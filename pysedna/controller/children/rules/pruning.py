"""A pure function that decides which children are deleted because they are no longer desired."""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from pysedna.controller.children.model.result import Outcome
from pysedna.controller.children.model.tracking import ChildId, Owner
from pysedna.controller.children.rules import retention
from pysedna.controller.children.rules.ending import Ending, split_off_orphans
from pysedna.controller.children.rules.retention import Stored


class PruningPlan(NamedTuple):
    """What happens to the children that are no longer desired. Any other such child is pruned later."""

    delete: Sequence[Stored] = ()
    left: Sequence[Stored] = ()
    """The children that we keep and report to the user, such as PersistentVolumeClaims."""
    held_back: Sequence[ChildId] = ()
    """The children that have to wait because the write of a desired child has failed."""


_NOTHING = PruningPlan()


def plan_pruning(
    owner: Owner,
    stored: Mapping[ChildId, Stored],
    desired: Mapping[ChildId, Outcome],
    listed: Mapping[tuple[str, str], Collection[str]],
    ending: Ending,
    *,
    only_obstacles: bool,
) -> PruningPlan:
    """Return what happens to the `stored` children that are not `desired`.

    :param listed: the uids of the children that `Context.children` has returned, by group and kind. If `listed` has an
        entry for a kind but lacks the uid of a child, the reconcile function has not seen that child. Such a child is
        not deleted, and the next reconcile decides about it
    :param ending: matters only if the owner is being deleted, and its `finalize` function has applied children
    :param only_obstacles: whether a stage is waiting for an earlier stage, see `retention.deletable_now`
    """
    if not (undesired := [stored[child] for child in stored if child not in desired]):
        return _NOTHING
    # The server may show one object under two ids, for example in two API groups. Do not prune a desired child under
    # its other id.
    uids = {outcome.stored.uid for outcome in desired.values() if outcome.stored is not None}
    surplus = [child for child in undesired if child.obj.uid not in uids]
    surplus = [child for child in surplus if child.obj.uid in listed.get(child.id.group_kind, [child.obj.uid])]
    obsolete, left = retention.prunable(owner, surplus, [stored[child] for child in desired if child in stored])
    unwritten = [outcome for outcome in desired.values() if outcome.error or outcome.waiting]
    # A desired child may be the replacement for an old child that holds data. If the desired child is being deleted,
    # keep the old child, or else both children would be lost.
    is_leaving = any(each.stored is not None and each.stored.deletion_timestamp for each in desired.values())
    existing = (each.id for each in desired.values() if each.stored is not None)
    delete = retention.deletable_now(
        obsolete, unwritten, only_obstacles=only_obstacles, keep_data=is_leaving, existing=existing
    )
    waiting = {child.id for child in obsolete if not child.obj.deletion_timestamp} - {child.id for child in delete}
    held_back = sorted(waiting) if any(each.error for each in unwritten) else []
    return PruningPlan(split_off_orphans(ending, owner, delete)[0], left, held_back)
