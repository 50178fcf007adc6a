"""Random histories for `Manager.reconciler`: real threads, a real API server and garbage collector, a faulty network.

A seed draws a `scenario`. The operator of `apps` runs in `replicas`, each behind a `proxy` in which `faults` delays,
drops and refuses requests. Meanwhile a `user` edits and deletes objects. `play` then stops the faults, and waits for
the state that the `judge` expects. The `witness` looks for what must not happen at any time, such as the loss of a
Secret, and `memory` for what the operator still holds of deleted objects.

The user also orphans and restores objects, the proxy also disturbs watch events, and replicas are killed. In the end:

- The children and the status of each object have converged to the expected state.
- If a deleted object had a deletion marker, no child was kept for lack of proof that the deletion cascades. The one
  exception is a foreground deletion that the operator has missed, after the user has removed a child's owner reference.
- No Secret was lost, and no Job has run twice.
- The operator keeps no data about deleted objects in memory.

Several histories run at once, and use all cores. A failed history writes a log of every operation and request.

A seed does not fix the timing of threads, so a wrong ending may need several runs to appear again.

    python -m tests.controller.histories 1-500
    make soak SOAK_ARGS=1-1000     # these seeds for both suites of histories, and for the elections

On a busy machine, pass `--side-by-side 2` to play two histories at a time instead of five per core. Otherwise the
operator's replicas can lose their Lease.
"""
