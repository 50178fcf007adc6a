"""`SecretRules`: handles the values of Secrets, of which no label or annotation may have a digest.

Three things set a Secret apart:

1. The server converts stringData to data. We convert it before we apply it, so that we manage the stored keys.
2. A Secret with ``update=False`` holds generated values, and gets new values if it is deleted. We warn about that. To
   tell a second creation from the first, even after a restart, an annotation of the owner records the Secret's uid.
3. An immutable Secret may be stored with other values than its manifest has. Either the author has changed the
   manifest, and the Secret has to be replaced. Or a webhook has rewritten the values, and a replacement would never
   end. For other kinds, digests of the last manifest tell these cases apart. For a Secret, we ask the server in a dry
   run what it would store for the manifest today.
"""

from __future__ import annotations

import base64
from collections.abc import Collection
from dataclasses import replace

from informers import Json, Object
from pysedna.controller.children import fields, plan, tracking
from pysedna.controller.children.desired import Desired
from pysedna.controller.children.kinds.rules import KindRules
from pysedna.controller.children.result import Outcome
from pysedna.controller.children.tracking import ChildId
from pysedna.controller.loop.watches import Owns

_RECREATED = (
    "{} was deleted and has been created again, so it has new values. A database may still expect the old ones. To "
    "bring them back, copy them from a backup or a pod that is still running into the Secret with kubectl edit; the "
    "operator does not overwrite them"
)


class SecretRules(KindRules):
    """See the description of this module."""

    confidential_field = "data"
    record_prefix = tracking.SECRETS

    @staticmethod
    def annotates_owner(owns: Owns) -> bool:
        """See `KindRules`."""
        return not owns.update

    @staticmethod
    def normalize(manifest: Json) -> None:
        """Move the values of stringData into the field data, in base64 without line breaks, as the server does."""
        data, texts = manifest.get("data", {}), manifest.pop("stringData", {})
        for name, value in (*data.items(), *texts.items()):
            if not isinstance(value, str):
                raise TypeError(f"the value of {name!r} in a Secret must be a string, not {type(value).__name__}")
        encoded = {name: base64.b64encode(text.encode()).decode() for name, text in texts.items()}
        manifest["data"] = {name: "".join(value.splitlines()) for name, value in data.items()} | encoded

    def before_update(self, child: Desired, stored: Object) -> Desired:
        """For an immutable Secret, keep each stored value unless a dry run proves that the author has changed it."""
        data, present = dict(child.manifest["data"]), _data(stored)
        if child.read or not child.owns.update or not stored.get("immutable") or data.items() <= present.items():
            return child
        # A webhook may also generate a random value. Then two dry runs disagree, and they prove nothing.
        first, second = self._admitted_data(child), self._admitted_data(child)
        for name in data.keys() & present.keys():
            if first.get(name) == present[name] or first.get(name) != second.get(name):
                data[name] = present[name]
        return replace(child, manifest=child.manifest | {"data": data})

    def after_apply(self, outcomes: Collection[Outcome], *, is_complete: bool) -> None:
        """Warn about generated Secrets that we have created again, and record the uid of each generated Secret."""
        annotation = self.record_prefix + self._owner.engine.name
        record = self._owner.obj.annotations.get(annotation, "")
        generated = {str(outcome.id.key): outcome.stored for outcome in outcomes if not outcome.owns.update}
        if not record and not generated:
            return
        uids = {key: uid for key, _, uid in (entry.partition("=") for entry in record.split())}
        for key, secret in generated.items():
            if secret is None:
                continue
            # A Secret from a backup has a new uid too, but it has its old values. The warning comes before the record
            # is written, so that a crash in between repeats the warning instead of losing it.
            has_new_uid = uids.get(key, secret.uid) != secret.uid
            if has_new_uid and fields.was_created_by(secret.to_dict(), self._owner.engine.name):
                self._owner.warn("SecretRecreated", _RECREATED.format(ChildId.of(secret)))
            uids[key] = secret.uid
        kept = [f"{key}={uid}" for key, uid in sorted(uids.items()) if key in generated or not is_complete]
        self._owner.annotate(annotation, " ".join(kept))

    def _admitted_data(self, child: Desired) -> Json:
        """Return the data that the server would store for `child`. The dry run needs a name that is not taken."""
        body = plan.body_of(self._owner.latest, child, None)
        body["metadata"]["generateName"] = body["metadata"].pop("name") + "-"
        return _data(self._client.resource(child.kind).create(body, dry_run=True))


def _data(secret: Object) -> Json:
    return secret.to_dict().get("data") or {}
