"""A versioned object store in memory that follows the rules of the Kubernetes API server.

It uses no I/O, clock, lock or thread. The embedded cluster (`pysedna.testing.cluster`) serves it over HTTP, and
`pysedna.testing.FakeClient` calls it directly, so both behave alike.

- `Store` holds all resources with one `resourceVersion` counter and one bounded history of events. Each write creates
  one version (deleting a pod creates two, because it is marked first); a write that changes nothing creates none.
- `ResourceType` describes a kind. `Hooks` add defaults and validation.
- `Stored` is one version of an object: a plain dict that must not be changed, and its JSON, which is encoded once.
- `Store.list` can return any version that is still in the history. `Store.watch` returns a `Watch`, which is polled and
  buffers no events: a slow reader costs nothing, and eventually gets an `ExpiredError`.
- Errors are `informers.errors.ApiError`s with the API server's reasons, messages, details and causes.

The caller must serialize all calls (with a lock or an event loop). `now` returns the time in epoch seconds.
"""

from informers import Json
from pysedna.testing.apiserver.store.failures import FieldError, conflict, invalid
from pysedna.testing.apiserver.store.selection import Listing
from pysedna.testing.apiserver.store.store import Store
from pysedna.testing.apiserver.store.types import DeleteOptions, Deletion, Event, Hooks, ResourceType, Stored
from pysedna.testing.apiserver.store.watch import Watch, WatchItem

__all__ = [
    "DeleteOptions",
    "Deletion",
    "Event",
    "FieldError",
    "Hooks",
    "Json",
    "Listing",
    "ResourceType",
    "Store",
    "Stored",
    "Watch",
    "WatchItem",
    "conflict",
    "invalid",
]
