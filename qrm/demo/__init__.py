"""The demo: see who is killed when memory runs out, first as Linux decides and then by priority.

`story` has the parts and their checks, `view` shows them, and `sandbox` runs small programs under a memory limit of
their own, also for tests. It needs the `demo` extra (rich).
"""

from informers.extras import needs_extra

with needs_extra("demo", "the demo"):
    from qrm.demo.story import run

__all__ = ["run"]
