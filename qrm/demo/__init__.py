"""A demo that shows which process is killed when memory runs out, first without and then with priorities.

`story` runs and checks the first two parts, and `view` displays them. `sandbox` runs small programs under a separate
memory limit, and is also used by tests. `pinned_map` is the third part: it restarts an agent (`map_agent`) whose BPF
map is pinned on a private file system (`bpffs`). The demo needs the `demo` extra (rich).
"""

from informers.support import needs_extra

with needs_extra("demo", "the demo"):
    from qrm.demo.story import run

__all__ = ["run"]
