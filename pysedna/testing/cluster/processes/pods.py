"""Pure functions for pods that run as processes. They compute a pod's status, and decide what to start or stop."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from informers import Json
from pysedna.testing.cluster.nodes.container_status import restarts
from pysedna.testing.cluster.nodes.pod_status import (
    INIT,
    advance_in_order,
    advance_stopping,
    final_status,
    initial_status,
    is_finished,
    is_removable,
    sidecars_of,
    summary,
)
from pysedna.testing.cluster.processes.options import ProcessOptions
from pysedna.testing.cluster.processes.runs import ContainerRun, advance


@dataclass(frozen=True, slots=True)
class PodStep:
    """The result of `sync_pod`: the pod's new status, and the actions that the node must take.

    :param start: the containers to start, as a mapping from the container's name to its new `ContainerRun`.
    :param stop: the names of the containers to stop.
    :param remove: whether to delete the pod object, because the pod is terminating and has stopped.
    :param wake: the Unix time at which to call `sync_pod` again.
    """

    status: Json
    start: Mapping[str, ContainerRun] = field(default_factory=dict)
    stop: Collection[str] = ()
    remove: bool = False
    wake: float | None = None


def sync_pod(
    pod: Mapping[str, Any],
    runs: Mapping[str, ContainerRun],
    now: float,
    options: ProcessOptions,
    *,
    pod_ip: str,
    host_ip: str,
) -> PodStep:
    """Compute the status of a scheduled pod, and decide which of its containers to start or stop.

    :param pod: the pod, as a plain dict.
    :param runs: the state of the latest execution of each container. Containers that have never been started have no
        entry.
    """
    metadata, spec = pod["metadata"], pod["spec"]
    alive = {name for name, run in runs.items() if run.alive}
    stop = alive - sidecars_of(spec) or alive  # stop the sidecars only after all other containers have ended
    if is_finished(pod.get("status") or {}):
        return PodStep(dict(pod["status"]), stop=stop, remove=is_removable(metadata))
    deleting = metadata.get("deletionTimestamp") is not None
    outdated = set() if deleting else _outdated(pod, runs)
    start, wakes = dict[str, ContainerRun](), list[float]()

    def advance_container(status: Json, container: Mapping[str, Any], restart: str, initial: bool) -> Json:
        run, times = runs.get(status["name"]), (options.backoff_base, options.backoff_max)
        # As in a kubelet, a container whose image has changed restarts immediately, whatever its restart policy.
        if run is not None and status["name"] in outdated:
            run, restart = replace(run, crashes=0), "Always"
        step = advance(status, run, restart, now, uid=metadata["uid"], backoff=times)
        if step.start is not None:
            start[status["name"]] = step.start
        if step.wake is not None:
            wakes.append(step.wake)
        return step.status

    # Discard the IP addresses in the pod's status, because they may be made up. This happens if the node simulated its
    # pods at first, and the cluster was then restarted with the same node running pods as processes.
    known = {name: value for name, value in (pod.get("status") or {}).items() if name not in ("hostIP", "podIP")}
    before = initial_status({**pod, "status": known}, now, pod_ip=pod_ip, host_ip=host_ip)
    if outdated or not (deleting or _is_done(spec, runs)):
        status = summary(advance_in_order(before, spec, advance_container), spec, now)
        return PodStep(status, start, stop=outdated & alive, wake=min(wakes, default=None))
    status = advance_stopping(before, spec, advance_container)
    if alive:
        return PodStep(_keep_phase(before["phase"], status, spec, now), stop=stop)
    if deleting:
        return PodStep(final_status(status, spec, now), remove=is_removable(metadata))
    return PodStep(summary(status, spec, now))


def _outdated(pod: Mapping[str, Any], runs: Mapping[str, ContainerRun]) -> set[str]:
    """Return the names of the containers that were started with an image other than the image in the pod's spec.

    Containers that the pod's status reports as terminated are left out.
    """
    spec, status = pod["spec"], pod.get("status") or {}
    images = {each["name"]: each.get("image") for each in (*(spec.get("initContainers") or ()), *spec["containers"])}
    reported = (*(status.get(INIT) or ()), *(status.get("containerStatuses") or ()))
    ended = {each["name"] for each in reported if "terminated" in each["state"]}
    return {name for name, run in runs.items() if run.image not in (None, images[name])} - ended


def _is_done(spec: Mapping[str, Any], runs: Mapping[str, ContainerRun]) -> bool:
    """Return whether all containers other than sidecars have finished or will never be started."""
    policy, sidecars = spec.get("restartPolicy", "Always"), sidecars_of(spec)
    for container in spec.get("initContainers") or ():
        run = runs.get(container["name"])
        if policy == "Never" and run is not None and run.failed and container["name"] not in sidecars:
            return True
    found = [runs.get(container["name"]) for container in spec["containers"]]
    return all(run is not None and run.exited and not restarts(policy, run.exit_code) for run in found)


def _keep_phase(phase: str, status: Json, spec: Mapping[str, Any], now: float) -> Json:
    """Return the status of a stopping pod. The phase does not become Succeeded or Failed while a process is alive."""
    found = summary(status, spec, now)
    return {**found, "phase": phase} if is_finished(found) else found
