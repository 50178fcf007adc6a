"""Access to BPF maps and programs through the system's libbpf. If libbpf is missing, using them raises `BpfError`.

`maps` implements the hash map that the priorities are written to, and `initializer` opens or creates this map.
`evaluator` makes the kernel follow the map, provided that the kernel has the necessary hook. `kills` reports OOM kills,
and `capabilities` detects which of these features work on this machine.

The source of the BPF programs is in the `*.bpf.c` files. The programs are shipped compiled, and `objects` loads them.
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
