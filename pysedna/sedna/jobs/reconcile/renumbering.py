"""Finds the workers that have shifted in a service's list of workers. Does no I/O.

A Deployment belongs to a position in the list. When a user removes or inserts an entry, the later entries get other
positions. The old worker at such a position is no predecessor of the new worker. Keeping the old worker, or going back
to it, would leave two workers at one camera, or a worker at a camera that the user has removed.

Entries have no names, so we recognize an entry by its spec hash and by its node.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from informers.kinds import DEPLOYMENT
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pinning import pinned_node
from pysedna.sedna.jobs.children.pod_state import may_run
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed

type _Trait = tuple[str, str, str]  # the worker type, "hash" or "node", and the value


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


def running_at_other_positions(workloads: Sequence[Workload], observed: Observed, job: Job[Any]) -> set[str]:
    """Return the names of the workers that have moved in the list, and may still run at their old position.

    When a user inserts an entry into a list of workers, the last entry needs a new Deployment. If that Deployment were
    created at once, the old and the new pod would read the same camera.
    """
    new = {each.name: _traits(each.worker.type, each.spec_hash, each.node) for each in workloads}
    leaving: set[_Trait] = set()
    for each in workloads:
        for pod in filter(may_run, observed.pods_of(each, job)):
            if (spec_hash := labels.spec_hash_of(pod, job.kind)) != each.spec_hash:
                leaving |= _traits(each.worker.type, spec_hash, pinned_node(pod["spec"])) - new[each.name]
    return {each.name for each in workloads if not leaving.isdisjoint(new[each.name]) and each.is_recreated(job)}


def _traits(worker_type: str, spec_hash: str, node: str) -> set[_Trait]:
    return {(worker_type, what, value) for what, value in (("hash", spec_hash), ("node", node)) if value}
