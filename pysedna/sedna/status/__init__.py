"""Diagnoses problems with the Sedna jobs of a cluster, for the manager's status page and for `pysedna status`.

`observe` and `sites` turn API objects into a `Snapshot`, and `diagnose` finds the problems in it, all without I/O.
The status page builds its snapshots from the informer caches of a manager (`manager_view`). `pysedna status` builds its
snapshot by reading from the API server (`cluster_view`).
"""
