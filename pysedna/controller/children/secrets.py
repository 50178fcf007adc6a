"""Notices changes of a Secret's values, although no mark may have a digest of them. Pure.

A Secret with ``update=False`` holds generated values, and gets new ones if it is deleted. An annotation of the owner
records its uid, so that we can tell this from a first creation, also if the operator was down at the time.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from informers import Json, Object, kind_of
from informers.kinds import SECRET
from pysedna.controller.children import fields, marks, plan
from pysedna.controller.children.desired import Desired
from pysedna.controller.children.marks import ChildId, Owner
from pysedna.controller.children.result import Outcome
from pysedna.controller.loop.watches import Owns


def is_generated(owns: Owns) -> bool:
    """Whether these children are Secrets that are written only once."""
    return not owns.update and kind_of(owns.kind) == SECRET


def annotation(owner: Owner) -> str:
    """Return the name of the annotation with the record."""
    return marks.SECRETS + owner.reconciler


def record(owner: Owner, outcomes: Sequence[Outcome], *, is_complete: bool) -> str:
    """Return the new value of the annotation. If `outcomes` has all desired children, other Secrets are forgotten."""
    uids = _recorded(owner) | {str(secret.key): secret.uid for secret in _generated(outcomes)}
    desired = {str(each.id.key) for each in outcomes if is_generated(each.owns)}
    return " ".join(f"{key}={uid}" for key, uid in sorted(uids.items()) if key in desired or not is_complete)


def recreated(owner: Owner, outcomes: Sequence[Outcome]) -> Iterator[ChildId]:
    """Yield the Secrets that we have created in place of a recorded one. One from a backup has its old values."""
    uids = _recorded(owner)
    for secret in _generated(outcomes):
        is_other = uids.get(str(secret.key), secret.uid) != secret.uid
        if is_other and fields.was_created_by(secret.to_dict(), owner.reconciler):
            yield ChildId.of(secret)


def describe(child: ChildId) -> str:
    """Return the warning about a Secret that was created again."""
    return (
        f"{child} was deleted and has been created again, so it has new values. A database may still expect the old "
        "ones. To bring them back, copy them from a backup or a pod that is still running into the Secret with "
        "kubectl edit; the operator does not overwrite them"
    )


def may_be_rewritten(desired: Desired, stored: Object) -> bool:
    """Whether `stored` is an immutable Secret with other values, either from admission or from an older manifest."""
    is_fixed = desired.kind == SECRET and desired.owns.update and not desired.read and stored.get("immutable")
    return bool(is_fixed) and not desired.manifest["data"].items() <= _data(stored).items()


def trial(owner: Owner, desired: Desired) -> Json:
    """Return the body for a dry run that shows what admission makes of a Secret. Its own name is taken."""
    body = plan.body_of(owner, desired, None)
    body["metadata"]["generateName"] = body["metadata"].pop("name") + "-"
    return body


def with_admitted_values(desired: Desired, stored: Object, first: Object, second: Object) -> Desired:
    """Return `desired` with the stored values, except those for which two results of `trial` prove a change."""
    data, present = dict(desired.manifest["data"]), _data(stored)
    for name in data.keys() & present.keys():
        # If the trials disagree, admission generates the value, and we cannot tell what the author has written.
        if (admitted := _data(first).get(name)) == present[name] or admitted != _data(second).get(name):
            data[name] = present[name]
    return replace(desired, manifest=desired.manifest | {"data": data})


def _data(secret: Object) -> Json:
    return secret.to_dict().get("data") or {}


def _generated(outcomes: Sequence[Outcome]) -> list[Object]:
    return [each.stored for each in outcomes if each.stored is not None and is_generated(each.owns)]


def _recorded(owner: Owner) -> dict[str, str]:
    entries = (entry.partition("=") for entry in owner.obj.annotations.get(annotation(owner), "").split())
    return {key: uid for key, _, uid in entries}
