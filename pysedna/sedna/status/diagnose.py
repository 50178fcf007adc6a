"""`diagnose`: finds the problems in a snapshot. Does no I/O.

Each problem is described by a `Finding`. There is one finding per cause, regardless of how many jobs the cause affects.
The module `causes` explains the problems of a single job, and `diagnose` merges the findings of all jobs. `diagnose`
also adds the problems of the API server, the managers and the nodes, and the findings of `rollouts` and `overdue`.
"""

from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from informers.objects import rfc3339, unix_time
from pysedna.printable import counted
from pysedna.sedna.api.common import FIELDS_IGNORED
from pysedna.sedna.edge.claims import NOT_SENT
from pysedna.sedna.jobs.dataset import NO_SAMPLES
from pysedna.sedna.jobs.rollouts.records import REVISION
from pysedna.sedna.status.causes import causes, job_finding, lost_node
from pysedna.sedna.status.observe import is_note
from pysedna.sedna.status.overdue import overdue
from pysedna.sedna.status.rollouts import rollout_findings, without_symptoms
from pysedna.sedna.status.snapshot import AT_REST, ControllerLoad, Finding, Link, Server, Snapshot

LEADERLESS = 30.0  # seconds after which a missing leader is reported; a normal change of leaders takes less time
# Seconds for which a node must be not ready or disconnected before the node is reported as a problem. The node is
# reported without this delay if a job's pods or status already show the problem.
GRACE = 60.0
BEHIND = 30.0  # seconds that a job may wait in the work queue before the controller is reported as slow


def diagnose(snapshot: Snapshot, now: float) -> list[Finding]:
    """Return the findings for a snapshot at the Unix time `now`.

    Findings that block all jobs come first, and findings about jobs that have failed permanently come last.
    """
    if not snapshot.api.ok:
        # The API server is down, so the snapshot shows the state at the start of the outage. Measure durations only up
        # to that moment, because the jobs may have made progress since then.
        now = min(now, unix_time(snapshot.api.since, now))
    nodes = {node.name: node for node in snapshot.nodes}
    found = {finding.id: finding for finding in rollout_findings(snapshot)}
    snapshot = without_symptoms(snapshot)
    for job in snapshot.jobs:
        for finding in causes(job, nodes, now):
            _add(found, finding)
    for finding in (*_managers(snapshot, now), *_nodes(snapshot, now), *_datasets(snapshot), *_unchecked(snapshot)):
        _add(found, finding)
    explained = [job for finding in found.values() for job in finding.jobs]
    # A site that is being replaced has its own deadline, after which the site goes back.
    explained += [site.job for rollout in snapshot.rollouts for site in rollout.replacing]
    for finding in overdue(snapshot, explained, now):
        _add(found, finding)

    def order(finding: Finding) -> tuple[bool, bool, int, float]:
        return not finding.blocks, finding.ended, -len(finding.jobs), -unix_time(finding.since, 0.0)

    return sorted(found.values(), key=order)


def notes(snapshot: Snapshot) -> list[Finding]:
    """Return what a user should know, but what need not be a problem. Equal notes are merged."""
    found: dict[str, Finding] = {}
    for job in snapshot.jobs:
        for each in filter(is_note, job.conditions):
            title = "Some fields have no effect" if each.type == FIELDS_IGNORED else f"{job.name} waits for one worker"
            _add(found, replace(job_finding(job, title, each.message, "", since=""), id=each.message))
    return list(found.values())


def _add(found: dict[str, Finding], new: Finding) -> None:
    """Add a finding, or merge it into an existing finding with the same id.

    The merged finding lists the jobs of both findings, and has the earlier of the two start times.
    """
    old = found.get(new.id)
    if old is None:
        found[new.id] = new
        return
    jobs = tuple(dict.fromkeys((*old.jobs, *new.jobs)))
    found[new.id] = replace(
        old, jobs=jobs, since=min(old.since, new.since), node=old.node if old.node == new.node else ""
    )


def _managers(snapshot: Snapshot, now: float) -> Iterator[Finding]:
    """Yield findings for the problems that keep the managers from working."""
    api, leader = snapshot.api, snapshot.leader
    if not api.ok:
        title = "The API server does not respond"
        advice = "Workers that are running are not affected, but none is started or replaced until it responds."
        yield Finding(title, title, api.message, advice, ("kubectl", "get", "--raw=/readyz"), api.since, blocks=True)
        return
    yield from _unreadable(api)
    is_leaderless = leader.expired or (not leader.name and now - unix_time(leader.since, now) > LEADERLESS)
    if is_leaderless and (api.synced or not api.unreadable):  # a manager campaigns only once it can read all kinds
        title = "No manager leads"
        advice = "No worker is started or replaced. Check that a manager is running."
        command = ("kubectl", "get", "pods", "-A", "-l", "app=pysedna-manager")
        yield Finding(title, title, "No manager holds the lease.", advice, command, leader.since, blocks=True)
    for controller in snapshot.controllers:
        if controller.oldest > BEHIND:
            yield _behind(controller, now)


def _unreadable(api: Server) -> Iterator[Finding]:
    """Yield findings for kinds that the API server does not serve, or that the manager is not allowed to read."""
    missing, forbidden = (
        [resource for resource in api.unreadable if resource.missing is gone] for gone in (True, False)
    )
    until = "" if api.synced else "The manager does nothing until this is corrected. "
    if missing:
        title = "Some kinds that the manager needs are not installed"
        advice = f"{until}Install them: pysedna crds | kubectl apply -f -"
        names = ", ".join(resource.name for resource in missing)
        command: Sequence[str] = ("kubectl", "api-resources", "--categories=sedna")
        yield Finding(
            title, title, names, advice, command, min(resource.since for resource in missing), blocks=not api.synced
        )
    if forbidden:
        title = f"The manager cannot read {', '.join(resource.name for resource in forbidden)}"
        advice = (
            f"{until}The kind of a plug-in needs a role of its own. For all others, apply your kustomization again, "
            "which includes deploy/rbac.yaml."
        )
        command = ("kubectl", "describe", "clusterrole", "pysedna-manager")
        message, since = forbidden[0].message, min(resource.since for resource in forbidden)
        yield Finding(title, title, message, advice, command, since, blocks=not api.synced)


def _unchecked(snapshot: Snapshot) -> Iterator[Finding]:
    """Yield a finding for each kind that the user is not allowed to list.

    Without such a finding, the user would conclude that the jobs of that kind, or the rollouts, are healthy.
    """
    for kind in snapshot.unchecked:
        title = f"Jobs of the kind {kind.name} were not checked"
        if kind.name == " ".join(REVISION):
            title = "The rollouts of Models were not checked"
        advice = "Ask for the permission to list them, or use --namespace to check a namespace in which you have it."
        yield Finding(title, title, kind.message, advice, ("kubectl", "auth", "can-i", "--list"), kind.since)


def _behind(controller: ControllerLoad, now: float) -> Finding:
    title = f"Changes to {controller.kind}s are delayed"
    message = f"{controller.queue} of them wait for the manager."
    advice = "Check that the manager has enough processor time, and that the API server answers quickly."
    command = ("kubectl", "top", "pods", "-A", "-l", "app=pysedna-manager")
    return Finding(title, title, message, advice, command, rfc3339(now - controller.oldest))


def _datasets(snapshot: Snapshot) -> Iterator[Finding]:
    """Yield findings for Datasets that have no samples or cannot be sent to their node.

    Any other problem with a Dataset keeps its jobs from starting, and is reported in the findings of those jobs.
    """
    active = {job.id for job in snapshot.jobs if job.state not in AT_REST}
    for dataset in snapshot.datasets:
        if dataset.ready.reason == NO_SAMPLES:
            title = f"Dataset {dataset.name} in {dataset.namespace} has no samples"
            advice = "Put the samples there, or correct url and nodeName of the Dataset."
        elif dataset.ready.reason == NOT_SENT:
            title = f"Node {dataset.node} does not get all Datasets in {dataset.namespace}"
            advice = "Their samples are not counted. The manager sends them as soon as the cause is removed."
        else:
            continue
        command = ("kubectl", "describe", "dataset", dataset.name, "-n", dataset.namespace)
        jobs = tuple(job for job in dataset.jobs if job in active)
        ready = dataset.ready
        id_ = f"{title}: {ready.message}"
        yield Finding(id_, title, ready.message, advice, command, ready.since, jobs=jobs, namespace=dataset.namespace)


def _nodes(snapshot: Snapshot, now: float) -> Iterator[Finding]:
    """Yield findings for nodes that are not ready or are disconnected, even if no workers run on them."""
    jobs = [job for job in snapshot.jobs if job.state not in AT_REST]
    listed = [job.disconnected for job in jobs] + [dataset.disconnected for dataset in snapshot.datasets]
    cut = {name: Link(False, since) for nodes in listed for name, since in nodes.items()}
    for node in snapshot.nodes:
        if not node.ready:
            if cut.pop(node.name, None) or now - unix_time(node.since, now) > GRACE:
                yield lost_node(node)
                yield from (lost_node(node, job) for job in jobs if node.name in job.disconnected)
        elif node.link is not None and not node.link.connected and now - unix_time(node.link.since, now) > GRACE:
            cut[node.name] = node.link
    if cut:
        yield _connection_findings(snapshot, dict(sorted(cut.items())))


def _connection_findings(snapshot: Snapshot, links: Mapping[str, Link]) -> Finding:
    """Return a single finding for all disconnected local controllers, because they usually have the same cause."""
    names, waiting = ", ".join(links), sum(link.waiting for link in links.values())
    title = f"The local controller of {names} is not connected"
    if len(links) > 1:
        title = f"The local controllers of {len(links)} nodes are not connected"
    message = f"{names}: {counted(waiting, 'object')} could not be sent."
    if not waiting:
        message = f"The manager has no connection to {names}."
    advice = (
        "Check that the local controllers run, and that they reach the address in GM_ADDRESS. Until they connect, they "
        "neither learn of changes nor report progress."
    )
    command = ("kubectl", "get", "pods", "-A", "-o", "wide", f"--field-selector=spec.nodeName={next(iter(links))}")
    jobs = tuple(
        job.id
        for job in snapshot.jobs
        if job.state not in AT_REST and links.keys() & {*job.disconnected, *(worker.node for worker in job.workers)}
    )
    since = min(link.since for link in links.values())
    return Finding("local controllers", title, message, advice, command, since, names if len(links) == 1 else "", jobs)
