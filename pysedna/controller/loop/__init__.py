"""The loop behind `Manager.controller`: watches, the work queue, workers, and the client of a reconcile.

Each line imports only the lines below it, which import-linter checks.

- `controller` connects the watches with the queue, and `workers` are its threads.
- `processor` is what a worker does with one key. `runtime` and `event_loop` run asynchronous code for it.
- `backlog`, `pace` and `resync` decide when a key is queued, where no single event does.
- The folder `reporting` tells people what a reconcile does.
- `attempt` is everything that one reconcile is given.
- The folder `client` sends the requests of a reconcile.
- The folder `watching` turns events into keys, and answers reads from the caches.
- `result` says what happens to a key after its reconcile, and `seen_secrets` what to redact from its messages.
"""
