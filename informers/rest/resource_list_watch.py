"""`ResourceListWatch`: lists and watches the selected objects of one resource, on behalf of a `Reflector`."""

import copy
from collections.abc import Callable
from contextlib import AbstractContextManager

from informers.list_watch import ListWatch, ObjectList, Outage, Versions, WatchListSupport, WatchStream
from informers.objects.compression import Compress
from informers.rest.request import ResourceInfo
from informers.transport.exchange import Cancellation
from informers.transport.urgency import unthrottled

_PACE = 64 << 10
"""The minimum download rate for a list, in bytes per second.

The size of a list response is not known in advance, so a fixed timeout would cut off large lists. To avoid that, the
request's deadline is extended by one second for each `_PACE` bytes received.

A list that arrives more slowly than `_PACE` can time out, which is intended. Such a slow connection is of no use to a
cache. Without a minimum rate, a server that sends a byte now and then could block the cache forever.
"""
_METADATA_PAGE = 2000


class ResourceListWatch(ListWatch):
    """Lists and watches a resource. Created by `Resource.list_watch`.

    The deadline of a list request starts at `timeout` seconds, and each 64 KiB received extends it by one second. A
    large list therefore does not time out while it keeps arriving, but a stalled list does. This differs from
    `Resource.list`, where `timeout` limits the total time.

    :param read: `Resource.list`, with the namespace and selectors already bound
    :param open_watch: `Resource.watch`, with the namespace and selectors already bound
    :param known_info: returns the discovery information about the resource, or None before the first request
    :param cancel_scope: lets a `Cancellation` abort the requests of the calling thread; see `Backend.cancel_scope`
    :param drop_idle_connections: see `Backend.drop_idle_connections`
    """

    def __init__(
        self,
        read: Callable[..., ObjectList],
        open_watch: Callable[..., WatchStream],
        *,
        known_info: Callable[[], ResourceInfo | None],
        description: str,
        watch_list_support: WatchListSupport,
        outage: Outage,
        may_have_pings: bool,
        compress: Compress | None,
        cancel_scope: Callable[[Cancellation], AbstractContextManager[None]],
        drop_idle_connections: Callable[[], None],
    ) -> None:
        self.description = description
        self.watch_list_support = watch_list_support
        self.outage = outage
        self.may_have_pings = may_have_pings
        self.compress = compress
        self._known_info = known_info
        self._read = read
        self._open_watch = open_watch
        self._cancel_scope = cancel_scope
        self._drop_idle_connections = drop_idle_connections
        self._cancellation = Cancellation(_PACE)

    def is_namespaced(self) -> bool | None:
        """See `ListWatch.is_namespaced`."""
        info = self._known_info()
        return None if info is None else info.namespaced

    def for_one_reader(self) -> ResourceListWatch:
        """See `ListWatch.for_one_reader`."""
        source = copy.copy(self)
        source._cancellation = Cancellation(_PACE)
        return source

    def drop_idle_connections(self) -> None:
        """See `ListWatch.drop_idle_connections`."""
        self._drop_idle_connections()

    def interrupt(self) -> None:
        """Abort the requests in flight and make later requests fail. Open watches must be closed separately."""
        self._cancellation.cancel()

    def list(
        self,
        *,
        resource_version: str | None = None,
        resource_version_match: str | None = None,
        limit: int | None = None,
        continue_: str | None = None,
        timeout: float | None = None,
    ) -> ObjectList:
        """See `Resource.list`."""
        with self._cancel_scope(self._cancellation):
            return self._read(
                resource_version=resource_version,
                resource_version_match=resource_version_match,
                limit=limit,
                continue_=continue_,
                timeout=timeout,
            )

    def latest_version(self, *, timeout: float | None = None) -> str:
        """See `ListWatch.latest_version`. Lists the metadata of at most one object, at the latest resourceVersion."""
        with self._cancel_scope(self._cancellation), unthrottled():  # this request is a part of resuming a watch
            return self._read(limit=1, metadata_only=True, timeout=timeout).resource_version

    def versions(self, *, timeout: float | None = None) -> tuple[Versions, str] | None:
        """See `ListWatch.versions`. Lists only the metadata of the objects, at the latest resourceVersion."""
        found: Versions = {}
        token, version = None, ""
        with self._cancel_scope(self._cancellation):
            while True:
                page = self._read(limit=_METADATA_PAGE, continue_=token, metadata_only=True, timeout=timeout)
                found |= {obj.key: (obj.uid, obj.resource_version) for obj in page.items}
                version = version or page.resource_version
                if page.unreadable or page.continue_ == token:
                    return None
                if not (token := page.continue_):
                    return found, version

    def watch(
        self,
        *,
        resource_version: str | None = None,
        timeout_seconds: float | None = None,
        allow_bookmarks: bool = True,
        send_initial_events: bool | None = None,
        resource_version_match: str | None = None,
        timeout: float | None = None,
    ) -> WatchStream:
        """See `Resource.watch`."""
        with self._cancel_scope(self._cancellation):
            return self._open_watch(
                resource_version=resource_version,
                timeout_seconds=timeout_seconds,
                allow_bookmarks=allow_bookmarks,
                send_initial_events=send_initial_events,
                resource_version_match=resource_version_match,
                timeout=timeout,
            )

    def __repr__(self) -> str:
        return f"<ResourceListWatch {self.description}>"


def describe_scope(namespace: str | None, labels: str | None, fields: str | None) -> str:
    """Describe the namespace and selectors of a list or watch, with a leading space. Return "" if there are none."""
    selected = "".join(f" ({name} {text})" for name, text in (("labels", labels), ("fields", fields)) if text)
    return (f" in namespace {namespace}" if namespace else "") + selected
