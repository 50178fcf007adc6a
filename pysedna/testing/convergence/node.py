"""The scheduler and the kubelet of the only node in a convergence test. All functions are pure.

A pod behaves as on a simulated node of the embedded cluster, and obeys the same annotations, see `NodeOptions`. There
are two differences, which let a test reach a final state in few steps. A delay that no annotation asks for is 0. And a
container that would restart again and again stays in CrashLoopBackOff after its first exit.

All times are Unix times.
"""

import math
import zlib
from collections.abc import Iterator, Sequence

from informers import Json
from informers.objects import rfc3339, unix_time
from pysedna.controller.children.model.readiness import must_succeed
from pysedna.testing.apiserver import workloads
from pysedna.testing.apiserver.workloads import NODE, Move, has_finished, is_broken, is_unschedulable
from pysedna.testing.node_options import NodeOptions

_CRASH_LOOP = {"waiting": {"reason": "CrashLoopBackOff"}}


def moves(objects: Sequence[Json], now: float) -> Iterator[Move]:
    """Yield the next requests (moves) of all controllers, the scheduler and the kubelet."""
    for obj in objects:
        if "deletionTimestamp" in obj["metadata"]:
            continue
        if _is_pod(obj):
            yield from _pod(obj, now)
        else:
            yield from map(_scheduled, workloads.step(obj, objects, rfc3339(now), nodes=[NODE], is_stuck=_is_stuck))


def terminations(objects: Sequence[Json], now: float) -> Iterator[Move]:
    """Yield the requests (moves) with which the kubelet removes terminating pods once their containers have stopped."""
    return (Move("remove", obj) for obj in objects if _stops_at(obj) <= now)


def next_change(objects: Sequence[Json], now: float) -> float:
    """Return the next time after `now` at which a pod starts, exits or stops by itself. The time may be infinite."""
    pods = [obj for obj in objects if _is_pod(obj) and not has_finished(obj)]
    times = [at(pod) for pod in pods for at in (_starts_at, _exits_at, _stops_at)]
    return min((at for at in times if at > now), default=math.inf)


def _scheduled(move: Move) -> Move:
    """If `move` creates a pod, set the pod's node in the same request, so that no separate binding is needed."""
    if (move.verb, move.obj["kind"]) != ("create", "Pod") or is_unschedulable(move.obj) or _is_gated(move.obj):
        return move
    return Move("create", move.obj | {"spec": {"nodeName": NODE} | move.obj["spec"]})


def _is_gated(pod: Json) -> bool:
    return bool(pod["spec"].get("schedulingGates"))


def _pod(pod: Json, now: float) -> Iterator[Move]:
    spec = pod.get("spec", {})
    if not spec.get("containers") or has_finished(pod) or _is_gated(pod):
        return
    if is_unschedulable(pod):
        condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
        yield from workloads.report(pod, phase="Pending", conditions=[condition])
        return
    if not spec.get("nodeName"):
        yield Move("bind", pod)
    if now < _starts_at(pod):
        return
    if pod["status"].get("phase", "Pending") == "Pending" or _has_new_image(pod):
        yield from _start(pod, now)
    elif now >= _exits_at(pod):
        yield from _exit(pod, now)


def _start(pod: Json, now: float) -> Iterator[Move]:
    policy = pod["spec"].get("restartPolicy", "Always")
    if _init_containers(pod) and _options(pod).init_exit_code:
        return _report(pod, "Failed" if policy == "Never" else "Pending", {"waiting": {"reason": "PodInitializing"}})
    if is_broken(pod) and policy == "Always":
        return _report(pod, "Running", _CRASH_LOOP)
    return _report(pod, "Running", {"running": {"startedAt": rfc3339(now)}}, ready=not is_broken(pod))


def _exit(pod: Json, now: float) -> Iterator[Move]:
    policy, code = pod["spec"].get("restartPolicy", "Always"), _options(pod).exit_code
    if is_broken(pod):
        code = code or 1  # with OnFailure, this failure stands for a Job that has reached its backoff limit
    elif policy == "Always" or (policy == "OnFailure" and code):
        return _report(pod, "Running", _CRASH_LOOP)
    return _report(
        pod, "Failed" if code else "Succeeded", {"terminated": {"exitCode": code, "finishedAt": rfc3339(now)}}
    )


def _report(pod: Json, phase: str, state: Json, *, ready: bool = False) -> Iterator[Move]:
    common = {"ready": ready, "state": state, "restartCount": 0, "imageID": ""}
    containers = [
        {"name": each["name"], "image": each.get("image", ""), **common} for each in pod["spec"]["containers"]
    ]
    # Keep the conditions that other controllers have set for the pod's readiness gates. Recognize these conditions by
    # the slash in their type, as in "example.com/ready".
    conditions = [each for each in pod["status"].get("conditions", ()) if "/" in each["type"]]
    conditions += [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": str(ready)}]
    name = pod["metadata"].get("generateName") or pod["metadata"]["name"]
    address = "10.{}.{}.{}".format(*zlib.crc32(name.encode()).to_bytes(4))
    status = {"phase": phase, "podIP": address, "conditions": conditions, "containerStatuses": containers}
    if phase != pod["status"].get("phase") or not workloads.same_status(containers, _containers(pod)):
        yield Move("report", pod, status)


# When a pod changes


def _options(pod: Json) -> NodeOptions:
    is_of_job = any(each["kind"] == "Job" for each in pod["metadata"].get("ownerReferences") or ())
    defaults = NodeOptions(start_seconds=0, run_seconds=0 if is_of_job or must_succeed(pod) else None, stop_seconds=0)
    return defaults.for_pod(pod["metadata"].get("annotations") or {})


def _starts_at(pod: Json) -> float:
    options = _options(pod)
    delay = options.start_seconds + len(_init_containers(pod)) * (options.start_seconds + options.init_seconds)
    return unix_time(pod["metadata"].get("creationTimestamp"), 0.0) + delay if delay else -math.inf


def _exits_at(pod: Json) -> float:
    running = next((each["state"]["running"] for each in _containers(pod) if "running" in each.get("state", ())), None)
    seconds = 0.0 if is_broken(pod) else _options(pod).run_seconds
    if running is None or seconds is None:
        return math.inf
    return unix_time(running.get("startedAt"), 0.0) + seconds


def _stops_at(obj: Json) -> float:
    if not (grace := obj["metadata"].get("deletionGracePeriodSeconds")):
        return math.inf
    seconds = min(_options(obj).stop_seconds, grace)
    return unix_time(obj["metadata"]["deletionTimestamp"], 0.0) - grace + seconds if seconds else -math.inf


# Reading a pod


def _is_pod(obj: Json) -> bool:
    return (obj["apiVersion"], obj["kind"]) == ("v1", "Pod")


def _is_stuck(pod: Json) -> bool:
    return is_broken(pod) and bool(pod.get("status", {}).get("conditions"))


def _has_new_image(pod: Json) -> bool:
    images = {each["name"]: each.get("image", "") for each in pod["spec"]["containers"]}
    return any(each.get("image") != images.get(each["name"]) for each in _containers(pod))


def _containers(pod: Json) -> list[Json]:
    return [*pod.get("status", {}).get("containerStatuses", ())]


def _init_containers(pod: Json) -> list[Json]:
    """Return the init containers that have to exit before the pod starts, which are all except the sidecars."""
    return [each for each in pod.get("spec", {}).get("initContainers") or () if each.get("restartPolicy") != "Always"]
