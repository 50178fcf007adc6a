"""`RecordingListWatch`: a `FakeListWatch` that shows what a reflector asked for, for the tests of informers."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from informers import ObjectKey, ObjectList
from informers.key import as_key
from informers.testing.fake_list_watch import FakeListWatch, Verb
from informers.testing.fake_watch import FakeWatch, bookmark

_NOT_RECORDED = ("timeout", "allow_bookmarks")


@dataclass(frozen=True, slots=True)
class RecordedRequest:
    """One request to the source: the verb, and the options that were not None."""

    verb: Verb
    options: Mapping[str, Any]


class RecordingListWatch(FakeListWatch):
    """Records the requests, and gives access to the state of the source."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._requests: list[RecordedRequest] = []

    def list(self, **options: Any) -> ObjectList:
        with self._condition:
            self._record_request("list", options)
            return super().list(**options)

    def watch(self, **options: Any) -> FakeWatch:
        with self._condition:  # so that the watch is open when `wait_for_requests` returns
            self._record_request("watch", options)
            return super().watch(**options)

    def _record_request(self, verb: Verb, options: Mapping[str, Any]) -> None:
        given = {name: value for name, value in options.items() if value is not None and name not in _NOT_RECORDED}
        self._requests.append(RecordedRequest(verb, given))
        self._condition.notify_all()

    def requests(self, verb: Verb | None = None) -> Sequence[RecordedRequest]:
        """Return the requests so far, including failed ones.

        :param verb: "list" or "watch"; None for both
        """
        with self._condition:
            return [request for request in self._requests if verb in (None, request.verb)]

    def wait_for_requests(self, verb: Verb, count: int, timeout: float = 10.0) -> None:
        """Wait until enough requests have been made.

        :param verb: "list" or "watch"
        :param count: how many, including earlier ones
        :param timeout: seconds to wait
        :raises TimeoutError: there were fewer
        """

        def enough() -> bool:
            return sum(request.verb == verb for request in self._requests) >= count

        with self._condition:
            if not self._condition.wait_for(enough, timeout):
                raise TimeoutError(f"expected {count} {verb} requests, got {self._requests}")

    @property
    def open_watches(self) -> int:
        """Number of open watches."""
        with self._condition:
            return len(self._streams)

    def clear_failures(self) -> None:
        """Cancel the failures planned with `fail_next`."""
        with self._condition:
            for errors in self._faults.errors.values():
                errors.clear()

    def bookmark(self) -> None:
        """Send a bookmark with the current version to all open watches that accept bookmarks."""
        with self._condition:
            for stream in self._streams:
                stream.push(bookmark(self._version))
            self._condition.notify_all()

    def poisoned(self) -> Sequence[ObjectKey]:
        """Return the keys of poisoned objects."""
        with self._condition:
            return [stored.key for stored in self._log.current.values() if stored.decode() is None]

    def __contains__(self, key: object) -> bool:
        """Whether an object with this key ("ns/name" or `ObjectKey`) exists, poisoned or not."""
        with self._condition:
            return isinstance(key, str | ObjectKey) and self._log.current.get(as_key(key)) is not None
