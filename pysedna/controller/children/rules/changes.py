"""Pure functions that tell whether the author has changed a manifest, or admission control has changed the child.

For example, an admission policy may rewrite the image of a new Job to point to a mirror. The image is immutable, so
from then on the server rejects our unchanged manifest. Neither the child nor its managedFields show the value that we
sent, so they cannot tell us whether the manifest has changed. We therefore store a short digest of each *part* of the
manifest in an annotation of the child. A part is a field or a list item at any depth, outside the metadata.
"""

import hashlib
from collections import deque
from collections.abc import Iterator
from itertools import islice
from typing import Any

import msgspec

from informers import Json, Object
from pysedna.controller.children.model import tracking
from pysedna.controller.children.model.desired import Desired
from pysedna.controller.children.rules import fields
from pysedna.controller.children.rules.parts import Parts

type Path = tuple[str | int, ...]  # such as ("spec", "containers", 0)

# The maximum number of a manifest's fields and list items for which we store a digest, starting from the top level. The
# digests are needed to tell whether an immutable field has changed. In most kinds, the immutable fields are directly
# under `spec`, so a few digests are enough. A pod spec needs many, because it has deeply nested immutable fields.
_FEW_PARTS, _MANY_PARTS = 16, 512


def record(desired: Desired) -> str:
    """Return the digests of the manifest's parts, as the value for the annotation `tracking.PARTS`."""
    limit = _MANY_PARTS if desired.owns.replace or desired.id.kind in ("Job", "Pod") else _FEW_PARTS
    return " ".join(digest for _, digest in islice(_parts(desired), limit))


def unchanged(desired: Desired, stored: Object) -> set[Path]:
    """Return the paths of the manifest's parts that are unchanged since the last apply.

    The empty path stands for the whole manifest without its apiVersion, kind and metadata.
    """
    digests, paths = set(stored.annotations.get(tracking.PARTS, "").split()), set[Path]()
    for path, digest in _parts(desired):
        if digest in digests or path[:-1] in paths:
            paths.add(path)
    return paths


def with_admitted_values(desired: Desired, stored: Object, manager: str) -> Json:
    """Return the manifest's content, adjusted to keep the values that admission control has rewritten.

    Where the manifest has not changed since our last apply, the result has the value from `stored`. The exception is a
    value that another client has edited or removed. There the result has the manifest's value, to undo that change.
    No apply can undo the in-place resize of a pod, so a resize counts as a change by admission control.
    """

    def merge(value: Any, present: Any, ours: Json | None, theirs: Json | None, path: Path) -> Any:
        if not ours:  # a scalar, or a list or map that is replaced whole
            is_drift = ours is None and (theirs is not None or present is None)
            return present if path in same and value != {} and not is_drift else value
        if not isinstance(value, dict | list):
            return value
        result, parts = value.copy(), Parts(present)
        for step, member in fields.members(value, ours):
            others = (theirs or {}).get(member)
            result[step] = merge(value[step], parts.get(member), ours.get(member), others, (*path, step))
        return result

    same, child = unchanged(desired, stored), stored.to_dict()
    ours, theirs = fields.applied(child, manager), fields.of_others(child, manager, with_resizes=False)
    return merge(fields.content(desired.manifest), child, ours, theirs, ()) if ours else {}


def _parts(desired: Desired) -> Iterator[tuple[Path, str]]:
    """Yield the path and the digest of each field and list item of the manifest's content, breadth first."""
    queue = deque[tuple[Path, Any]]([((), fields.content(desired.manifest))])
    while queue:
        path, value = queue.popleft()
        # Skip the values of a Secret. The digests go into an annotation, and even tools that hide Secret values show
        # annotations. Anyone who sees such a digest could use it to check guesses of the Secret's values.
        if not desired.confidential_field or path[:1] not in ((), (desired.confidential_field,)):
            yield path, hashlib.sha256(msgspec.json.encode([path, value], order="sorted")).hexdigest()[:8]
        steps = sorted(value) if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ()
        queue.extend(((*path, step), value[step]) for step in steps)
