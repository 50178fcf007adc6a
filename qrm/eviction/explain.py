"""Explain the kubelet's eviction order, whether it agrees with the OOM priorities, and what to do if it does not."""

from collections.abc import Iterable, Sequence

from qrm.eviction.policy import EvictionPolicy, Hold
from qrm.eviction.ranking import kubelet_order, spared
from qrm.oom.explain import table
from qrm.pod_info import PodInfo


def explain_evictions(pods: Iterable[PodInfo], *, evict_below: int | None = None) -> str:
    """Return a human-readable description of the order in which the kubelet would evict the pods.

    :param pods: the running pods, with the memory that they use
    :param evict_below: the agent evicts pods when the available memory falls below this many bytes; None if the agent
        does not evict
    """
    pods = list(pods)
    order = kubelet_order(pods)
    if not order:
        return "The kubelet can evict none of these pods."
    lines = ["When memory runs out slowly, the kubelet acts before Linux does. It evicts in this order:", ""]
    lines += table((str(info.pod), info.pod.priority, info.used, _reason(info)) for info in order)
    if critical := [str(info.pod) for info in pods if info.critical]:
        lines += ["", "Never evicted, because they are critical or static:", *(f"  {name}" for name in critical)]
    lines += ["", *_verdict(pods, order, evict_below)]
    return "\n".join(lines)


def _reason(info: PodInfo) -> str:
    if not info.request:
        reason = "no request"
    elif info.used > info.request:
        reason = f"{(info.used - info.request) >> 20} MiB above its request"
    else:
        reason = "within its request"
    return f"{reason}, PriorityClass {info.class_value}" if info.class_value else reason


def _verdict(pods: Sequence[PodInfo], order: Sequence[PodInfo], evict_below: int | None) -> list[str]:
    conflicts = ((info, other) for place, info in enumerate(order) if (other := spared(info, order[place + 1 :])))
    conflict = next(conflicts, None)
    if conflict is None:
        lines = ["The two orders agree for now. The kubelet's order can change when pods use more or less memory."]
    else:
        lines = [f"The orders disagree: the kubelet would evict {conflict[0]} before {conflict[1]}."]
    if evict_below is not None:
        choice = EvictionPolicy().choose(pods, now=0)
        action = f"evicts nothing: {choice.reason}" if isinstance(choice, Hold) else f"evicts {choice} first"
        lines.append(f"When less than {evict_below >> 20} MiB are available, the agent {action}.")
    elif conflict is not None:
        lines.append("To keep the order, let the agent evict first: see --evict-below in `pysedna qrm --help`.")
    return lines
