"""The member clusters of a hub: see `Manager.clusters`, `Context.cluster` and docs/howto/manage-other-clusters.md.

- `members` keeps one `Member` for each Secret, and gives reconciles access to the members.
- `secret` makes the client for a Secret, unless the operator has its own function.
- `users` queues the objects that use a member when its state changes.
- `member` connects to one member cluster and probes it, on a thread. No reconcile waits for that thread.
- `connection` is a client of a member with its caches. It lives until a probe fails or the Secret changes.
- `requests` is what a reconcile sends through that client, and `stalls` holds back the writes that hang.
- `health` has the rules for probes and caches, and `turns` those for who may connect next. Neither does I/O.
- `gate` spreads out the requests of probes and caches if all members need one at the same moment.
- `metrics` reports which members are available, and counts their requests.
- `stand_ins` replaces members in the test tools.

A rotation, a restart and a failed probe are all handled in the same way: the old connection is closed, and a new one is
made. Meanwhile the member is *pending*, and the reconciles that need it are put off without a change of their status.
Only if the new connection fails, or takes too long, is the member *unavailable*.

A member is not trusted, so it has a bounded share of the hub:

- CPU time: members connect in turn, and the pause after a failed attempt doubles.
- Workers: a spare replaces each worker that a member keeps waiting, and no member holds more workers than there are.
- Memory: each response and each list has a limit.
"""
