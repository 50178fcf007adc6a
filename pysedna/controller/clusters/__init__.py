"""The member clusters of a hub: see `Manager.clusters`, `Context.cluster` and docs/howto/manage-other-clusters.md.

- `members` keeps one `Member` for each Secret, and queues the objects that use a member when its state changes.
- `member` is the thread that connects to one member cluster and probes it. No reconcile waits for that thread.
- `connection` is a client of a member with its caches. It lives until a probe fails or the Secret changes.
- `health` has the rules for probes and caches, without I/O.
- `metrics` reports which members are available.

A rotation, a restart and a failed probe are all handled in the same way: the old connection is closed, and a new one is
made. Meanwhile the member is *pending*, and the reconciles that need it are put off without a change of their status.
Only if the new connection fails is the member *unavailable*.
"""
