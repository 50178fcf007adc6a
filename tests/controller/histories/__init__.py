"""Random histories for `Manager.reconciler`: real threads, a real API server and garbage collector, a faulty network.

A seed draws a `scenario`. The operator of `apps` runs in `replicas`, each behind a `proxy` in which `faults` delays,
drops and refuses requests. Meanwhile a `user` edits and deletes objects. `play` then stops the faults, and waits for
the state that the `judge` expects. The `witness` looks for what must not happen at any time, such as the loss of a
Secret, and `memory` for what the operator still holds of deleted objects.

A seed does not fix the timing of threads, so a wrong ending may need several runs to appear again.
"""
