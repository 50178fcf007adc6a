"""Tells whether a child was rejected for a reason that no retry will repair. This module does no I/O."""

from informers import ApiError, InvalidError
from pysedna.controller.children.model.desired import Desired
from pysedna.controller.children.rules.obstacles import is_occupied
from pysedna.controller.errors import TemporaryError


class InvalidChange(TemporaryError):
    """A manifest asks for a change that the stored child cannot undergo, such as a smaller volume.

    The write is still retried, because someone may repair or delete the stored child.
    """


def is_final(error: Exception) -> bool:
    """Return whether the write of a child will fail with `error` until someone edits an object.

    The server also answers "422 Invalid" if a node port or an address is occupied, but that may pass by itself.
    """
    return isinstance(error, InvalidChange) or (isinstance(error, InvalidError) and not is_occupied(error))


def is_malformed(error: ApiError) -> bool:
    """Return whether an apply was rejected for an unknown field, a duplicate list entry or a value of the wrong type.

    The server reports these mistakes as "500 InternalError", which looks like a temporary fault of the server.
    """
    return "failed to create typed patch object" in error.message


def malformed(desired: Desired, error: ApiError, *, exists: bool) -> InvalidError:
    """Return the error to raise in place of an `error` that `is_malformed`. It names the option that helps."""
    option = (
        "update=False), which leaves an existing child as it is"
        if exists
        else "strict=False), which creates the child despite an unknown field or a duplicate, as a plain create does"
    )
    advice = f"correct the manifest, or use Owns({desired.id.kind}, {option}"
    message = f"the manifest of {desired.id} cannot be applied: {advice}. {error.message}"
    return InvalidError(message, verb=error.verb, resource=error.resource, key=error.key)
