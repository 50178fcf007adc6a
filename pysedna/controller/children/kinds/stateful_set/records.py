"""`ReplacementRecords`: stores the progress of a StatefulSet's replacement, so that it can continue after a crash.

An annotation of the owner lists the StatefulSets that are being replaced. For each of them, a ControllerRevision holds
the old and the new StatefulSet. `replacing` defines both formats.
"""

from functools import partial

from informers import (
    Object,
    ObjectKey,
)
from pysedna.controller.children.kinds.hooks import Postponed
from pysedna.controller.children.kinds.stateful_set import replacing
from pysedna.controller.children.kinds.stateful_set.replacing import REVISION
from pysedna.controller.children.model.stateful_sets import (
    STATEFUL_SET,
)
from pysedna.controller.children.requests.client import ChildClient
from pysedna.controller.children.rules import plan
from pysedna.controller.loop.watching.caches import get_live


class ReplacementRecords:
    """Reads and writes the records for the StatefulSets of one owner."""

    def __init__(self, client: ChildClient) -> None:
        self._client, self._owner = client, client.owner

    def saved(self, key: ObjectKey) -> replacing.Saved | None:
        """Return the old and the new StatefulSet of a replacement in progress, or None if there is none."""
        if not self._owner.engine.kinds[STATEFUL_SET].owns.replace:
            return None
        if key not in self.recorded():
            replacing.check_readable(self._owner.obj, self._owner.engine.name)
            return None
        revision = get_live(self._client.resource(REVISION), replacing.revision_key(key))
        return replacing.saved_in(revision, self._owner.latest)

    def recorded(self) -> set[ObjectKey]:
        """Return the StatefulSets that are being replaced, according to an annotation that users can edit."""
        owner, kinds = self._owner.obj, self._owner.engine.kinds
        keys = replacing.recorded(owner, self._owner.engine.name) if STATEFUL_SET in kinds else set()
        return {key for key in keys if kinds[STATEFUL_SET].trusts(key.namespace, owner=owner.key)}

    def record(self, key: ObjectKey, *, is_replaced: bool) -> None:
        """Record in the owner's annotation whether the StatefulSet `key` is being replaced."""
        self._owner.record(partial(replacing.recording, self._owner.engine.name, key, is_replaced))

    def forget_predecessor(self, stored: Object) -> None:
        """Delete the ControllerRevision in which a replacement has saved the old and the new StatefulSet.

        The revision can be deleted only if the StatefulSet exists. `stored` may come from a stale cache, so check with
        the server. If the StatefulSet is gone or terminating, the revision is needed to create the new StatefulSet. In
        that case, keep the revision and raise `Postponed`.
        """
        if (revision := get_live(self._client.resource(REVISION), replacing.revision_key(stored.key))) is not None:
            live = get_live(self._client.resource((stored.api_version, stored.kind)), stored.key)
            if live is None or live.deletion_timestamp is not None:
                raise Postponed("it is being replaced")
            self._client.change(revision, lambda current: plan.deletion(current, "its StatefulSet exists"))
