"""Finds the workers that have shifted in a service's list of workers. Does no I/O.

A Deployment belongs to a position in the list. When a user removes or inserts an entry, the later entries get other
positions. The old worker at such a position is no predecessor of the new worker. Keeping the old worker, or going back
to it, would leave two workers at one camera, or a worker at a camera that the user has removed.

Entries have no names, so we recognize an entry by its spec hash and by its node.
"""

from __future__ import annotations

from collections import defaultdict

from informers.kinds import DEPLOYMENT
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.pinning import pinned_node
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot

_Trait = tuple[str, str, str]  # the worker type, "hash" or "node", and the value


def renumbered_workers(snapshot: JobSnapshot) -> set[str]:
    """Return the names of the Deployments whose position in the list now belongs to another entry.

    That is the case if an edit moves a spec hash or a node from this position to another, or the other way round.
    """
    live, kind = snapshot.observed.of(DEPLOYMENT), snapshot.job.kind
    listed = (each for each in snapshot.workloads if each.worker.index is not None and each.name in live)
    edited = [each.name for each in listed if each.spec_hash != deployments.template_hash(live[each.name], kind)]
    if not edited:
        return set()
    old, new = defaultdict[str, set[_Trait]](set), defaultdict[str, set[_Trait]](set)
    for name, deployment in live.items():
        worker_type, _ = labels.slot_of(deployment.labels, kind)
        node = pinned_node(deployment["spec"]["template"]["spec"])
        old[name] = _traits(worker_type, deployments.template_hash(deployment, kind), node)
    for each in snapshot.workloads:
        new[each.name] = _traits(each.worker.type, each.spec_hash, each.node)
    names = {*old, *new}
    leaving = {trait for name in names for trait in old[name] - new[name]}
    arriving = {trait for name in names for trait in new[name] - old[name]}
    shifted = leaving & arriving
    return {name for name in edited if not shifted.isdisjoint(old[name] ^ new[name])}


def _traits(worker_type: str, spec_hash: str, node: str) -> set[_Trait]:
    return {(worker_type, what, value) for what, value in (("hash", spec_hash), ("node", node)) if value}
