"""Records the Kubernetes Events that ``kubectl describe`` and ``kubectl events`` show, like client-go's ``record``.

An `EventBroadcaster` writes events on a background thread, and creates an `EventRecorder` for each component of a
program. Events are hints for people: they can be combined or dropped, so no program may rely on them.
"""

from informers.record.correlator import EventRecord
from informers.record.recorder import EventBroadcaster, EventRecorder

__all__ = ["EventBroadcaster", "EventRecord", "EventRecorder"]
