"""The client of a reconcile.

- `guarded_backend` checks that the reconcile may still act, limits its timeouts, and reports its writes.
- `own_writes` lets the next reconcile of a key wait until the caches show those writes.
- `owner_check` rejects an owner that is in another cluster.
- `request_pool` sends independent requests concurrently.
- `async_client` offers the same requests as coroutines.
"""
