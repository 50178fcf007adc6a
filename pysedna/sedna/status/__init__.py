"""What is wrong with the Sedna jobs of a cluster, and what to do: the manager's status page and `pysedna status`.

`observe` turns API objects into a `Snapshot`, and `diagnose` finds the causes in it; both are pure. The page gets its
snapshots from the caches of a manager (`manager_view`), the command from the API server (`cluster_view`).
"""
