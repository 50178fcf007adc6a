"""Keep the priorities that nobody has asked for from endangering Guaranteed pods.

A critical pod, such as the cluster's DNS, gets the priority 300 without an annotation. To kill a Guaranteed pod before
that critical pod, the agent has to take away the protection that the kubelet has given to the Guaranteed pod. A leak in
a program of the host would then kill the Guaranteed pod, although the kernel alone would have killed the leak.

So an automatic priority is lowered to the priority of a Guaranteed pod, and the kernel's own rules decide between the
two pods. There are two exceptions, in which annotations have already taken the Guaranteed pod's protection away: the
pod has asked for a negative priority, or another pod has asked for a higher priority.
"""

from collections.abc import Callable, Iterable
from typing import Protocol

from qrm.qos import IGNORED, LAST


class Ranked(Protocol):
    """A running pod or container."""

    @property
    def priority(self) -> int: ...
    @property
    def automatic(self) -> bool: ...
    @property
    def guaranteed(self) -> bool: ...


def effective_priority(running: Iterable[Ranked]) -> Callable[[Ranked], int]:
    """Return a function that gives the priority that a pod or a container has on this node.

    :param running: all pods or containers that run on the node
    """
    ranked = [each for each in running if each.priority != IGNORED]
    highest_requested = max((each.priority for each in ranked if not each.automatic), default=IGNORED)
    protected = (
        each.priority
        for each in ranked
        if each.guaranteed and each.priority >= highest_requested and (each.priority >= 0 or each.automatic)
    )
    limit = min(protected, default=LAST)
    return lambda each: min(each.priority, limit) if each.automatic else each.priority
