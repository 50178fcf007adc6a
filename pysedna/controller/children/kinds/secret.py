"""`SecretRules`: handles Secrets without storing a digest of their values in any label or annotation.

Secrets differ from other kinds in three ways:

1. The server converts stringData to data. We do that conversion before the apply, so that we become the field manager
   of the keys that are stored.
2. A Secret with ``update=False`` holds generated values. If the Secret is deleted, we create it again with new values,
   and warn the user. An annotation of the owner records the Secret's uid, so that we can recognize a second creation
   even after a restart.
3. The stored values of an immutable Secret may differ from its manifest. If the author has changed the manifest, the
   Secret has to be replaced. If a webhook has rewritten the values, we must not replace the Secret, because we would
   replace it again in every reconcile. For other kinds, we tell a changed manifest from a webhook's rewrite by storing
   digests of the last manifest. For a Secret, we use a dry run to ask the server what it would store for the current
   manifest.
"""

import base64
from collections.abc import Collection
from dataclasses import replace

from informers import Json, Object
from pysedna.controller.children.kinds.hooks import KindRules
from pysedna.controller.children.model import tracking
from pysedna.controller.children.model.desired import Desired
from pysedna.controller.children.model.result import Outcome
from pysedna.controller.children.model.tracking import ChildId
from pysedna.controller.children.rules import fields, plan
from pysedna.controller.loop.watching.watches import Owns

_RECREATED = (
    "{} was deleted and has been created again, so it has new values. A database may still expect the old ones. To "
    "bring them back, copy them from a backup or a pod that is still running into the Secret with kubectl edit; the "
    "operator does not overwrite them"
)


class SecretRules(KindRules):
    """The rules for Secrets, as described in the module docstring."""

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
        """Return `child` with the stored values of an immutable Secret, except where the manifest has changed a value.

        A dry run tells a change to the manifest apart from a value that a webhook has rewritten.
        """
        data, present = dict(child.manifest["data"]), _data(stored)
        if child.read or not child.owns.update or not stored.get("immutable") or data.items() <= present.items():
            return child
        # A mutating webhook may write a random value into the Secret, which never equals the stored value. To detect
        # this, send two dry runs. If they return different values for a key, keep the stored value of that key.
        first, second = self._admitted_data(child), self._admitted_data(child)
        for name in data.keys() & present.keys():
            if first.get(name) == present[name] or first.get(name) != second.get(name):
                data[name] = present[name]
        return replace(child, manifest=child.manifest | {"data": data})

    def after_apply(self, outcomes: Collection[Outcome], *, is_complete: bool) -> None:
        """Record the uid of each Secret with ``update=False`` on the owner, and warn if we have recreated one."""
        annotation = self.record_prefix + self._owner.engine.name
        record = self._owner.obj.annotations.get(annotation, "")
        generated = {str(outcome.id.key): outcome.stored for outcome in outcomes if not outcome.owns.update}
        if not record and not generated:
            return
        uids = {key: uid for key, _, uid in (entry.partition("=") for entry in record.split())}
        for key, secret in generated.items():
            if secret is None:
                continue
            # A new uid means that the Secret was recreated, either by us or from a backup. Warn only if we recreated
            # it, because a Secret from a backup has its old values. Warn before saving the new uid in the owner's
            # annotation, so that a crash between these two steps cannot lose the warning.
            has_new_uid = uids.get(key, secret.uid) != secret.uid
            if has_new_uid and fields.was_created_by(secret.to_dict(), self._owner.engine.name):
                self._owner.warn("SecretRecreated", _RECREATED.format(ChildId.of(secret)))
            uids[key] = secret.uid
        kept = [f"{key}={uid}" for key, uid in sorted(uids.items()) if key in generated or not is_complete]
        self._owner.annotate(annotation, " ".join(kept))

    def after_opt_out(self) -> None:
        """Remove the annotation with the uids of the Secrets. The next opt-in records the uids again."""
        self._owner.annotate(self.record_prefix + self._owner.engine.name, "")

    def _admitted_data(self, child: Desired) -> Json:
        """Return the data that the server would store for `child`, as found by a dry-run creation.

        The dry run uses generateName, because the existing Secret occupies the real name.
        """
        body = plan.body_of(self._owner.latest, child, None)
        body["metadata"]["generateName"] = body["metadata"].pop("name") + "-"
        return _data(self._client.resource(child.kind).create(body, dry_run=True))


def _data(secret: Object) -> Json:
    return secret.to_dict().get("data") or {}
