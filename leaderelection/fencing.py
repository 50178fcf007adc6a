"""`fenced_update`: writes an object only if no later leader has written it.

`Leadership.guard` cannot exclude that this process is paused right after the check, while another one becomes leader.
So each write replaces exactly the version that was read, and marks the object with the fencing token of its term:

- Once the new leader has written the object, the API server rejects a late write of the old one. The old leader reads
  the object again, finds the mark of a later term and stops.
- If a last write of the old leader comes first, the API server rejects that of the new one, which is then repeated on
  top of it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from informers import (
    AlreadyExistsError,
    ConflictError,
    KeyLike,
    NotFoundError,
    Object,
    ObjectKey,
    Resource,
    retry_on_conflict,
)
from informers.objects import ModelT, as_key, from_object
from informers.support import checked
from leaderelection.core import version_number
from leaderelection.errors import Superseded
from leaderelection.leadership import Leadership
from workqueue.arguments import not_coroutine

FENCING_ANNOTATION = "leaderelection.pysedna.io/fencing-token"
"""The mark: `FencingToken.resource_version` of the term that wrote the object last."""


@checked
def fenced_update(
    leadership: Leadership, resource: Resource[ModelT], key: KeyLike, change: Callable[[dict[str, Any]], object]
) -> ModelT:
    """Change or create an object, unless a later leader has written it. Returns it as stored.

    `change` changes a dict in place: a copy of the stored object, or an object with only a name if there is none. It
    may be called again, with a newer copy. Every leader must write the object with this function.

    A deleted object has no mark, so an old leader can create it again. To prevent that, remove its contents instead.

    :param leadership: the current term, whose token marks the object
    :param resource: the client of the object's kind, from `Client.resource`. If that is the resource of a model
        class, the result is a model, but `change` still gets a dict
    :param key: an `ObjectKey`, or "namespace/name"
    :param change: edits the object; its result is ignored
    :raises NotLeading: the term has ended; `Superseded` if a later leader has written the object
    :raises ConflictError: the object was changed during each of several attempts
    """
    key, untyped = as_key(key), resource.untyped()  # a model would lose the fields that its class does not have

    def attempt() -> Object:
        leadership.guard()
        stored = _read(untyped, key)
        if stored is None:
            uid = version = None
            draft: dict[str, Any] = {"metadata": {"namespace": key.namespace, "name": key.name}}
        else:
            _check(stored, leadership)
            uid, version = stored.uid, stored.resource_version
            draft = stored.to_dict()
        not_coroutine(change(draft), "change")
        # `change` may have replaced the metadata, but the write must still replace exactly what was checked.
        metadata = draft["metadata"] = dict(draft.get("metadata") or {})
        metadata.update(namespace=key.namespace, name=key.name, uid=uid, resourceVersion=version)
        mark = {FENCING_ANNOTATION: str(leadership.token.resource_version)}
        metadata["annotations"] = {**(metadata.get("annotations") or {}), **mark}
        leadership.guard()
        write, outdated = (untyped.create, AlreadyExistsError) if stored is None else (untyped.replace, NotFoundError)
        try:
            return write(draft)
        except outdated as error:
            raise ConflictError(error.message) from error  # so that it is read and tried again

    return from_object(retry_on_conflict(attempt), resource.model)


def _read(resource: Resource, key: ObjectKey) -> Object | None:
    try:
        return resource.get(key)
    except NotFoundError:
        return None


def _check(stored: Object, leadership: Leadership) -> None:
    """Raise `Superseded` if the object has the mark of a later term. An unreadable mark is replaced."""
    mark, ours = version_number(stored.annotations.get(FENCING_ANNOTATION, "")), leadership.token.resource_version
    if mark > ours:
        raise Superseded(
            f"term {leadership.number} is over: a later leader has written {stored.kind} {stored.key} (its token is "
            f"{mark}, ours {ours}). If the object was copied from another cluster, remove its annotation "
            f"{FENCING_ANNOTATION}"
        )
