"""`ObjectWait`: waits until one object reaches a state, for `Resource.wait_until`."""

import random
import threading
import time
from collections.abc import Callable, Mapping

from informers.errors import ApiError, ExpiredError, GoneError, RequestError, Timeout
from informers.key import ObjectKey
from informers.list_watch import SHORT_WATCH, ObjectList, WatchStream
from informers.objects.object import Object
from workqueue.clock import Deadline
from workqueue.rate_limiters import exponential_delay

_FIRST_PAUSE = 0.1
_LONGEST_PAUSE = 5.0
_REQUEST_SECONDS = 20.0  # a request that hangs must leave time for another attempt


class ObjectWait:
    """The state of one call to `Resource.wait_until`.

    The parameters `read` and `open_watch` are the methods `Resource.list` and `Resource.watch`, with a field selector
    for the object's name already bound. The parameter `remaining` is the method `Backend.remaining`, which returns the
    seconds until the client's deadline, if there is one.
    """

    def __init__(
        self,
        read: Callable[..., ObjectList],
        open_watch: Callable[..., WatchStream],
        key: ObjectKey,
        predicate: Callable[[Object | None], bool],
        timeout: float | None,
        *,
        description: str,
        remaining: Callable[[], float | None],
    ) -> None:
        self._read = read
        self._open_watch = open_watch
        self._description = description
        self._remaining = remaining
        self._key = key
        self._predicate = predicate
        self._timeout = timeout
        self._deadline = Deadline(timeout)
        self._failure: RequestError | None = None
        self._state: Object | None = None

    def run(self) -> Object | None:
        """Block until the predicate holds, and return the object's state. Raises `Timeout`."""
        retries = 0
        while True:
            try:
                # Start each watch from a fresh list. Resuming from the resourceVersion of the previous watch is not
                # safe: if the server has been restored from a backup in the meantime, that version might be invalid.
                while (version := self._read_state()) is not None:
                    retries = 0
                    if self._follow(version):
                        break
                return self._state
            except ExpiredError, GoneError:
                self._check_time()
            except RequestError as error:
                if not error.retriable:
                    raise
                self._failure = error
                asked = error.retry_after if isinstance(error, ApiError) and error.retry_after else 0.0
                pause = exponential_delay(_FIRST_PAUSE, retries, _LONGEST_PAUSE)
                self._sleep(max(asked, pause * random.uniform(1.0, 1.5)))
                retries += 1

    def _read_state(self) -> str | None:
        """Read the object. Return None if the predicate holds, and otherwise the resourceVersion to watch from."""
        found = self._read(timeout=self._request_timeout())
        self._state = next((obj for obj in found.items if obj.key == self._key), None)
        return None if self._predicate(self._state) else found.resource_version

    def _follow(self, version: str) -> bool:
        """Watch from a version. Return True once the predicate is true, and False if the watch ends before that."""
        timeout = self._request_timeout()
        with self._open_watch(resource_version=version, timeout_seconds=SHORT_WATCH, timeout=timeout) as stream:
            left = self._deadline.left()
            timer = None if left is None else threading.Timer(left, stream.close)
            try:
                if timer is not None:
                    timer.name = "informers-wait-until"
                    timer.daemon = True
                    timer.start()
                for event in stream:
                    if event.type == "BOOKMARK" or event.object.key != self._key:
                        continue
                    self._state = None if event.type == "DELETED" else event.object
                    if self._predicate(self._state):
                        return True
            finally:
                if timer is not None:
                    timer.cancel()
                    timer.join()
        self._check_time()
        return False

    def _request_timeout(self) -> float:
        self._check_time()
        left = self._deadline.left()
        return _REQUEST_SECONDS if left is None else min(left, _REQUEST_SECONDS)

    def _check_time(self) -> None:
        if self._deadline.left() == 0:
            last = f"; last error: {self._failure}" if self._failure is not None else ""
            raise Timeout(
                f"{self._description}: {self._key} did not reach the expected state within "
                f"{self._timeout:g} s; {_describe(self._state)}{last}"
            ) from self._failure

    def _sleep(self, seconds: float) -> None:
        self._check_time()
        time.sleep(min(limit for limit in (seconds, self._deadline.left(), self._remaining()) if limit is not None))


def _describe(state: Object | None) -> str:
    """Describe the object for a timeout. Its condition Ready usually says what its controller is waiting for."""
    if state is None:
        return "it does not exist"
    text = f"it is at version {state.resource_version}"
    status = state.get("status")
    for condition in (isinstance(status, Mapping) and status.get("conditions")) or ():
        match condition:
            case {"type": "Ready", "status": "False", "message": message}:
                text += f", and is not ready: {message!r}"
    return text
