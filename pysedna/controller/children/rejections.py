"""Tells whether a child was rejected for a reason that no retry will repair. This module does no I/O."""

from __future__ import annotations

from informers import InvalidError
from pysedna.controller.children.obstacles import is_occupied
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
