"""Finds out what the reconcilers of a manager would change, without changing the cluster. Used by `pysedna diff`.

1. The module `guard` restricts the process before the operator is imported. The operator's clients then send all
   requests through the module `dry_run`. The operator can have none of the `side_effects`, such as other connections.
   If the user allows them, the modules `api_servers` and `rejecting_server` still keep other Kubernetes clients away
   from the cluster.
2. The module `runner` reconciles each object once (a `Trial`), and reconciles it again if the status changes. The
   module `dry_run` sends the writes as dry runs, and keeps the results in a `Recording`.
3. The module `changes` compares each result with the stored object. The module `effects` works out what the change
   means for pods and data. The effects on a workload depend on its pods and PersistentVolumeClaims. The module
   `dependents` reads these objects.
4. The module `report` sorts, groups and counts the changes.

An object is reported as "not previewed" if its preview may be incomplete.

Invariants:

- Every request is a read, is sent as a dry run, or is rejected. `DryRunBackend` is the only place that decides this.
- If we rejected anything that the reconcile function tried to do, the object counts as not previewed, even if the
  function has caught the error.
- If the operator or another controller might do more than the dry run has shown, the object counts as not previewed.
- If the reconcile has read or written a Secret, the `Preview` hides the Secret's values. Copies of these values in
  other fields are hidden too, unless the value is short or has been re-encoded.
"""
