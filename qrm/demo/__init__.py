"""The demo: see who is killed when memory runs out, first as Linux decides and then by priority.

`story` has the first two parts and their checks, `view` shows them, and `sandbox` runs small programs under a memory
limit of their own, also for tests. `pinned_map` is the third part: it restarts an agent (`map_agent`) whose BPF map is
pinned on a private file system (`bpffs`). The demo needs the `demo` extra (rich).
"""

from informers.support import needs_extra

with needs_extra("demo", "the demo"):
    from qrm.demo.story import run

__all__ = ["run"]
