"""BPF maps and programs, through the system's libbpf. Without that library, using them raises `BpfError`.

`maps` has the hash map that the priorities are written to, `initializer` gets it, `evaluator` makes the kernel follow
it where there is a hook, `kills` reports what the kernel kills, and `capabilities` says what works on this machine.
The programs are the `*.bpf.c` files. They are shipped compiled, and `objects` loads them.
"""

from qrm.bpf.capabilities import Capabilities, Capability, probe
from qrm.bpf.initializer import InitRegistry, MapConfig, MapInitializer, MapStatus, register_init
from qrm.bpf.kills import Kill, KillObserver
from qrm.bpf.maps import HashMap
from qrm.errors import BpfError

__all__ = [
    "BpfError",
    "Capabilities",
    "Capability",
    "HashMap",
    "InitRegistry",
    "Kill",
    "KillObserver",
    "MapConfig",
    "MapInitializer",
    "MapStatus",
    "probe",
    "register_init",
]
