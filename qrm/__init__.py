"""Make the kernel kill the least important pods first when a node runs out of memory.

Pods declare their OOM priority in an annotation. `qos` defines the rules for this annotation, and `webhook` rejects
pods that break the rules. `node` assembles everything that runs on a node: the `agent`, the backends in `oom` (which
use `bpf`), and the `plugin` for Katalyst's resource manager.
"""

from qrm.errors import BpfError, InvalidOomPriority, InvalidRequest, QrmError

__all__ = [
    "BpfError",
    "InvalidOomPriority",
    "InvalidRequest",
    "QrmError",
]
