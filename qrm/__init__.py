"""Pods say how important they are, and the kernel kills in that order when a node runs out of memory.

`qos` has the rules of the annotation, and `webhook` rejects what they do not allow. `node` puts together what runs on a
node: the `agent`, the backends in `oom`, which use `bpf`, and the `plugin` for Katalyst's resource manager.
"""

from qrm.errors import BpfError, InvalidOomPriority, InvalidRequest, QrmError

__all__ = [
    "BpfError",
    "InvalidOomPriority",
    "InvalidRequest",
    "QrmError",
]
