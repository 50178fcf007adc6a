"""The demo: runs the Sedna controllers through a scenario on a cluster and checks each step (`pysedna demo`).

The module `learning` contains the steps that train and use a model. `story` contains the steps that exercise the
controllers, and `objects` contains the manifests for those steps. `rollout` contains the steps that ship models to a
fleet. `recorder` and `history` record all changes in the cluster, `replicas` runs the managers, `view` prints the
progress, and `run` contains the main function.

The demo needs the `demo` extra (rich, numpy and the embedded cluster).
"""

from informers.support import needs_extra

with needs_extra("demo", "the demo"):
    from pysedna.sedna.demo.errors import StepFailed
    from pysedna.sedna.demo.run import DemoOptions, run_demo

__all__ = ["DemoOptions", "StepFailed", "run_demo"]
