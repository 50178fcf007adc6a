"""Decides when a Deployment must not create pods, and when it must stop waiting for a lost pod. Does no I/O.

A Deployment has no setting for either. To keep a Deployment from creating pods, we *hold* it, which means that we scale
it down for a while (see `deployments.with_hold`). The annotation `sedna.io/held-replicas` stores the number of
replicas meanwhile. A Deployment is held while an adopted pod or another worker's old pod stops on the node, and during
the delay after repeated evictions.

To make a Deployment ignore a lost pod on another node, `pod_upkeep` takes the pod's controller away, and we list the
pod in the Deployment's annotation `sedna.io/lost-pods`. Neither measure changes the Deployment's template.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from informers import Object
from informers.kinds import DEPLOYMENT
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pod_state import is_admitted, may_run
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed


def adjusted(deployment: Mapping[str, Any], workload: Workload, observed: Observed, job: Job[Any]) -> Mapping[str, Any]:
    """Return a worker's Deployment or its manifest, held or released. Return the argument itself if nothing changes."""
    deployment = deployments.with_hold(deployment, _limit(deployment, workload, observed, job))
    # The Deployment controller does not watch the updates of pods. A changed annotation makes it look at them again.
    released = ",".join(pod.name for pod in observed.lost_of(workload, job) if pod.controller is None)
    return deployments.with_annotation(deployment, labels.LOST_PODS, released or None)


def held(snapshot: JobSnapshot) -> Iterator[tuple[Object, Mapping[str, Any]]]:
    """Yield each existing Deployment that `adjusted` changes, together with the changed Deployment."""
    for workload in snapshot.to_run:
        live = snapshot.observed.of(DEPLOYMENT).get(workload.name)
        if live is None or live.deletion_timestamp is not None:
            continue
        if (changed := adjusted(live, workload, snapshot.observed, snapshot.job)) is not live:
            yield live, changed


def _limit(deployment: Mapping[str, Any], workload: Workload, observed: Observed, job: Job[Any]) -> int | None:
    """Return how many pods a Deployment may have now, or None if it may create pods.

    A held Deployment keeps the pods that their nodes have admitted. A Deployment is held in two cases:

    - With the strategy Recreate, a Deployment waits for its own old pods. We make it wait for the worker's adopted pod
      too, and for all other terminating pods of its type on its node.
    - A pinned worker waits while its repeated evictions delay it. The scheduler moves other workers to healthy nodes.
    """
    adopted = observed.adopted_pods(workload, job)
    admitted = [pod for pod in observed.pods_of(workload, job) if is_admitted(pod) and pod not in adopted]
    selector = deployment["spec"]["selector"]["matchLabels"]
    stopping = observed.stopping_beside(workload, job)
    others = [pod for pod in stopping if pod.controller is None or not selector.items() <= pod.labels.items()]
    if deployments.is_recreated(deployment) and any(map(may_run, [*adopted, *others])):
        current: str = deployment["spec"]["template"]["metadata"]["labels"].get(labels.hash_label(job.kind), "")
        return sum(labels.spec_hash_of(pod, job.kind) == current for pod in admitted)  # Recreate stops the other pods
    return len(admitted) if workload.node and observed.evictions.is_delayed(workload) else None
