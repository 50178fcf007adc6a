"""Access to BPF maps and programs through the system's libbpf. If libbpf is missing, using them raises `BpfError`.

The module `maps` implements the hash map that holds the priorities, and the module `initializer` opens or creates this
map. The module `evaluator` makes the kernel choose OOM victims by these priorities, if the kernel has the necessary
hook. The module `kills` reports OOM kills, and the module `capabilities` detects which features work on this machine.

The source of the BPF programs is in the `*.bpf.c` files. The programs are shipped compiled, and the module `objects`
loads them. The module `links` keeps them attached while no agent runs.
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
