"""`LateChildren`: deletes the children that appear after their owner has been finalized.

The server may carry out the creation of a child long after our request has timed out. The garbage collector does not
delete such a child if the child is outside its owner's namespace, or if the owner has only opted out.
"""

import math
import threading

from cachetools import TTLCache

from informers import Object, ObjectKey
from pysedna.controller.children.child_set import ChildSet
from pysedna.controller.children.requests.owner import OwnerHandle
from pysedna.controller.children.rules.ending import Ending
from pysedna.controller.children.state.engine import Engine
from pysedna.controller.children.state.memory import Memory
from pysedna.controller.loop.attempt import Attempt
from workqueue import Clock

# For this many seconds after a request has timed out on our side, we assume that the server may still carry it out.
# The API server itself gives up on a request after 60 seconds.
_LATE_SECONDS = 300.0


class LateChildren:
    """Remembers the recently finalized objects that may get late children, see `expects_late_children`. Thread-safe."""

    def __init__(self, engine: Engine, clock: Clock) -> None:
        self._engine, self._clock = engine, clock
        self._lock = threading.Lock()
        self._awaiting: TTLCache[ObjectKey, tuple[Object, Ending]] = TTLCache(math.inf, _LATE_SECONDS, clock.now)

    def expect(self, obj: Object, ending: Ending) -> None:
        """Note that `obj` is about to be released, and may still get children."""
        with self._lock:
            self._awaiting[obj.key] = obj, ending

    def delete(self, key: ObjectKey, current: Object | None, attempt: Attempt) -> None:
        """Delete the children that appeared after we had finalized their owner.

        We do this only for owners that this process has finalized. A missing owner alone is no reason to delete a
        child: during a restore from a backup, the child may be restored before its owner.

        :param current: the object that has `key` now, if we manage it
        """
        with self._lock:
            if current is None:  # this only frees memory, because `get` ignores expired entries anyway
                self._awaiting.expire()
            if (awaited := self._awaiting.get(key)) is None:
                return
            owner, ending = awaited
            if current is not None and owner.deletion_timestamp is None:
                del self._awaiting[key]  # we manage the owner again, or we are about to repeat its cleanup
        if current is None or current.uid != owner.uid:
            handle = OwnerHandle(owner, self._engine, attempt)
            if not self._engine.kinds.has_lost(handle.latest):
                ChildSet(handle, Memory(owner.uid, self._clock)).cleanup.delete_late_children(ending)
