"""`OtherWatches`: turns the watches of a reconciler's children and inputs on and off.

A manager may have reconcilers for many kinds, of which a cluster uses only a few. Each reconciler that watches pods
would handle every pod event, only to find that the pod concerns none of its objects. So while a reconciler has no
object, it handles only the events of its own kind. Its caches are kept up to date anyway.
"""

import threading
from collections.abc import Callable, Sequence

from informers import Registration

# A child can appear minutes after its owner is gone, and has to be deleted then, see `LateChildren`.
_IDLE_SECONDS = 600.0


class OtherWatches:
    """Adds and removes the event handlers for all kinds except the reconciled kind. Thread-safe.

    The handlers are added when the first object of the reconciled kind appears, and removed `_IDLE_SECONDS` after the
    last object has been deleted.

    :param is_needed: returns whether the handlers are needed now
    :param register: adds the handlers, without add events for the objects that are already cached
    """

    def __init__(
        self, is_needed: Callable[[], bool], register: Callable[[], Sequence[Registration]], now: Callable[[], float]
    ) -> None:
        self._is_needed, self._register, self._now = is_needed, register, now
        self._lock = threading.Lock()
        self._registrations: Sequence[Registration] = ()
        self._is_asleep = False
        self._needed_at = now()

    def start(self, register_with_objects: Callable[[], Sequence[Registration]]) -> None:
        """Add the handlers at the start of the controller, unless the reconciled kind has no objects.

        :param register_with_objects: adds the handlers, with an add event for each object that is already cached
        """
        with self._lock:
            self._is_asleep = not self._is_needed()
            if not self._is_asleep:
                self._registrations = register_with_objects()

    def wake(self) -> None:
        """Make sure that the handlers are added. Call this method before an event queues the key of an object.

        The reconcile of that object then sees every change that has happened before the handlers were added.
        """
        with self._lock:
            self._needed_at = self._now()
            if self._is_asleep:
                self._registrations, self._is_asleep = self._register(), False

    def tick(self) -> None:
        """Remove the handlers if the reconciled kind has had no objects for `_IDLE_SECONDS`. Called periodically."""
        with self._lock:
            if self._is_asleep or self._is_needed():
                self._needed_at = self._now()
            elif self._now() - self._needed_at > _IDLE_SECONDS:
                self._remove()
                self._is_asleep = True

    def stop(self) -> None:
        """Remove the handlers when the controller stops. A later call of `wake` does not add them again."""
        with self._lock:
            self._remove()
            self._is_asleep = False

    def _remove(self) -> None:
        for registration in self._registrations:
            registration.remove()
        self._registrations = ()
