"""Finds out what the reconcilers of a manager would change, and stores nothing. `pysedna diff` shows the result.

1. `guard` restricts the process before the operator is imported. The operator's clients get the backend from `dry_run`,
   and the operator can neither open other connections nor start programs. If the user allows such side effects,
   `api_servers` and `decoy` still keep other Kubernetes clients away from the cluster.
2. `runner` reconciles each object once (a `Trial`), and reconciles it again if the status changes. `dry_run` sends the
   writes as dry runs, and keeps the results in a `Recording`.
3. `changes` compares each result with the stored object, and `effects` works out what the change means for pods and
   data. For a workload, the effects depend on its pods and PersistentVolumeClaims, which `dependents` reads.
4. `report` sorts, groups and counts the changes.

An object is reported as "not previewed" if its preview may be incomplete.

Invariants:

- Every request is a read, is sent as a dry run, or is rejected. `DryRunBackend` is the only place that decides this.
- If we rejected anything that the reconcile function tried to do, the object counts as not previewed, even if the
  function has caught the error.
- If the operator or another controller might do more than the dry run has shown, the object counts as not previewed.
- A `Preview` hides the values of Secrets that the reconcile has read or written. Copies of these values in other fields
  are hidden too, unless the value is short or has been re-encoded.
"""
