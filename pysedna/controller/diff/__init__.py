"""Finds out what the reconcilers of a manager would change, and stores nothing. `pysedna diff` shows the result.

1. `guard` restricts the process before the operator is imported: its clients get the backend of `dry_run`, and it can
   neither open other connections nor start programs. If the user allows those, `api_servers` and `decoy` still keep
   other Kubernetes clients away from the cluster.
2. `runner` reconciles each object in a `Trial`, and again if the status changes. `dry_run` sends the writes as dry
   runs, and keeps the results in a `Recording`.
3. `changes` compares each result with the stored object, and `effects` tells what that means for pods and data. For
   a workload, that depends on the pods and claims that `dependents` reads.
4. `report` sorts, groups and counts the changes.

Invariants:

- A request is a read, a dry run, or is refused. `DryRunBackend` is the only place that decides this.
- If anything was refused, the object counts as not previewed, even if the function has caught the error.
- If the operator or another controller may do more than the dry run has shown, the object counts as not previewed.
- A `Preview` hides the values of Secrets that the reconcile has read or written. Only a copy elsewhere that is short or
  re-encoded can escape this.
"""
