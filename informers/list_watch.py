"""The interface between a reflector and its source: list, watch, and the values that they return.

`Resource.list_watch` implements it over HTTP, `informers.testing.FakeListWatch` in memory. A `ListWatch` covers one
kind in one scope (namespace and selectors). Its methods block until the response arrives, and raise `ApiError` or
`TransportError`.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Collection, Iterator, Sequence
from types import TracebackType
from typing import Generic, Protocol, Self

import msgspec

from informers.key import ObjectKey
from informers.objects.compression import Compress
from informers.objects.models import ModelT
from informers.objects.object import Object

Versions = dict[ObjectKey, tuple[str, str]]
"""The uid and the resourceVersion of each object."""


class WatchEvent(msgspec.Struct, frozen=True, gc=False):
    """One watch event. `type` is ADDED, MODIFIED, DELETED or BOOKMARK (whose object has only metadata)."""

    type: str
    object: Object


class ObjectList(msgspec.Struct, Generic[ModelT], frozen=True):
    """One page of a list. Iterating over it yields its items.

    `continue_` is the token for the next page, "" on the last one. `remaining` is the server's estimate of how
    many items follow. `unreadable` has one entry per item that could not be decoded: its key, or None if the key is
    unreadable too.
    """

    items: Sequence[ModelT]
    resource_version: str
    continue_: str = ""
    remaining: int | None = None
    unreadable: Sequence[ObjectKey | None] = ()

    def __iter__(self) -> Iterator[ModelT]:
        return iter(self.items)

    def __len__(self) -> int:
        return len(self.items)


class WatchStream(Protocol):
    """An open watch: an iterator of events that ends when the server ends the watch or when it is closed.

    Raises `ApiError` for an ERROR event and `TransportError` when the connection is lost. `close` may be called from
    any thread, more than once; a blocked read then ends with StopIteration. Implementations derive from this class and
    need only `__next__` and `close`.
    """

    unreadable: int = 0
    """Number of events that were skipped because they could not be decoded."""
    last_unreadable: str = ""
    """Describes the last of them."""
    unreadable_keys: Collection[ObjectKey] = ()
    """Their keys, as far as they could be read."""

    @abstractmethod
    def __next__(self) -> WatchEvent: ...

    @abstractmethod
    def close(self) -> None:
        """End the watch, and any read that is blocked. Idempotent; may be called from any thread."""

    def read_batch(self) -> list[WatchEvent]:
        """Wait for the first event and return all that have arrived, or an empty list at the end."""
        event = next(self, None)
        return [] if event is None else [event]

    def __iter__(self) -> Iterator[WatchEvent]:
        return self

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


class WatchListSupport:
    """Whether a server streams the initial list of a resource. Shared by all readers, from any thread."""

    def __init__(self) -> None:
        self.work = True
        """Set to False by the first reader whose streamed list is rejected or does not end."""


class Outage:
    """Decides who tries to connect to a server that refuses connections, and when.

    All readers of a server share one. A refused connection costs next to nothing and shows at once when the server is
    back, so the wait does not grow: one reader tries about once a second, and the others follow when it succeeds.
    May be used from any thread; at worst a race causes one extra attempt.
    """

    def __init__(self) -> None:
        self._next_turn: float | None = None

    def refused(self, now: float, pause: float) -> None:
        """Report a refused connection: the next attempt is due after `pause` seconds."""
        self._next_turn = now + pause

    def over(self) -> None:
        """Report that the server accepted a connection."""
        self._next_turn = None

    def take_turn(self, now: float, pause: float) -> float:
        """Return 0 if the caller may try now, else the seconds (less than `pause`) after which to call this again."""
        turn = self._next_turn
        if turn is None:
            return 0.0
        if now < turn:
            return min(turn - now, 0.4 * pause)
        self._next_turn = now + pause
        return 0.0


class ListWatch(Protocol):
    """The source of a reflector. `timeout` limits a list, or the opening of a watch; a list may take longer while it
    makes progress. Implementations derive from this class and need only `list` and `watch`.
    """

    description: str = ""
    """Names the source in messages."""
    watch_list_support: WatchListSupport | None = None
    outage: Outage | None = None
    """Readers whose sources share these two objects share what they learn about the server."""
    compress: Compress | None = None
    """Informers call it with the objects that they receive. Without it, their caches are not compressed."""

    @abstractmethod
    def list(
        self,
        *,
        resource_version: str | None = None,
        resource_version_match: str | None = None,
        limit: int | None = None,
        continue_: str | None = None,
        timeout: float | None = None,
    ) -> ObjectList:
        """Return the objects, or one page of them. Blocks. The options are those of ``metav1.ListOptions``.

        :param resource_version: "" for the latest state, "0" for any state, any other value for a state that is not
            older
        :param resource_version_match: "NotOlderThan", or "Exact" for exactly that version
        :param limit: the maximum number of objects in the page; None for all
        :param continue_: the token from the previous page
        :param timeout: seconds that the request may take
        :raises ApiError: an error response: `ExpiredError` if the version or token is too old, `KindNotFoundError` if
            the kind is not served (a cache then keeps its objects)
        :raises TransportError: no complete response arrived
        :raises MalformedResponseError: the response is not a list
        """
        ...

    @abstractmethod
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
        """Open a watch. Blocks until the source accepts the request. Raises the errors of `list`.

        :param resource_version: the stream has the changes after this version
        :param timeout_seconds: how long the source should keep the stream open
        :param allow_bookmarks: ask for BOOKMARK events, which only advance the version
        :param send_initial_events: begin with the current objects as ADDED events, followed by a bookmark (KEP-3157)
        :param resource_version_match: "NotOlderThan" with `send_initial_events`, otherwise None
        :param timeout: seconds that opening the watch may take
        :raises InvalidError: the source cannot send initial events; a reflector then lists instead
        """
        ...

    def latest_version(self, *, timeout: float | None = None) -> str:
        """Return the current resourceVersion of the source, or "" (the default) if its versions never go back.

        A reflector calls it before it resumes a watch, to notice that the source was restored from a backup.

        :param timeout: in seconds
        :raises RequestError: as `list` does
        """
        return ""

    def versions(self, *, timeout: float | None = None) -> tuple[Versions, str] | None:
        """Return the current versions of all objects, and that of the list; None (the default) if a list is as cheap.

        A reflector calls it to confirm that a cache is up to date.

        :param timeout: seconds that each request may take
        :raises RequestError: as `list` does
        """
        return None

    def is_namespaced(self) -> bool | None:
        """Return whether the objects have a namespace, or None (the default) if that is not known. Does not block.

        A lister calls it to tell a key of the wrong form from the key of an object that does not exist.
        """
        return None

    def for_one_reader(self) -> ListWatch:
        """Return a source of the same scope that can be interrupted without affecting other readers."""
        return self

    def interrupt(self) -> None:
        """Abort the requests in flight and make later ones fail. From any thread. Does nothing by default."""
