"""Make the kernel kill the least important pods first when a node runs out of memory.

Pods declare their OOM priority in an annotation. The module `qos` defines the rules for this annotation, and the
package `webhook` rejects pods that break the rules. The module `node` assembles everything that runs on a node: the
`agent`, the backends in `oom` (which use `bpf`), and the `plugin` for Katalyst's resource manager. The module
`enhancement` has the names with which users extend the agent.
"""

from qrm.errors import BpfError, InvalidOomPriority, InvalidRequest, QrmError

__all__ = [
    "BpfError",
    "InvalidOomPriority",
    "InvalidRequest",
    "QrmError",
]
