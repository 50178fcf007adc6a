"""`weakly`: lets an object give its methods to its own parts without creating a reference cycle.

Only the garbage collector can free a cycle. Python decides when to collect by counting new objects, and counts neither
cached objects nor the memory of OpenSSL. So a program could keep hundreds of stopped informers in memory.
"""

import weakref
from collections.abc import Callable
from types import MethodType


def weakly[**P, T](method: Callable[P, T]) -> Callable[P, T | None]:
    """Return a function that calls a bound method while the method's object exists, and returns None afterwards."""
    assert isinstance(method, MethodType)
    reference, function = weakref.ref(method.__self__), method.__func__

    def call(*args: P.args, **options: P.kwargs) -> T | None:
        owner = reference()
        return None if owner is None else function(owner, *args, **options)

    return call
