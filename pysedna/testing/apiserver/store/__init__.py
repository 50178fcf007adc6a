"""A versioned object store in memory that follows the rules of the Kubernetes API server.

The store uses no I/O, clock, lock or thread. The embedded cluster (`pysedna.testing.cluster`) serves it over HTTP, and
`pysedna.testing.FakeClient` calls it directly, so the cluster and the fake client behave alike.

- `Store` holds all resources, with one `resourceVersion` counter and one bounded history of events. Each write creates
  one version, and a write that changes nothing creates none. Deleting a pod creates two versions, because the pod
  first gets a deletionTimestamp.
- `ResourceType` describes a kind. `Hooks` add defaults and validation.
- `Stored` is one version of an object. It holds a plain dict, which must not be changed, and the object's JSON, which
  is encoded only once.
- `Store.list` can return any version that is still in the history. `Store.watch` returns a `Watch`, which the caller
  polls. A `Watch` buffers no events, so a slow reader uses no extra memory. A reader that falls behind the oldest event
  in the history gets an `ExpiredError`.
- Errors are `informers.errors.ApiError`s with the API server's reasons, messages, details and causes.

The caller must serialize all calls, with a lock or an event loop. The caller also provides the time, through the
function `now`, which returns seconds since the epoch.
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
