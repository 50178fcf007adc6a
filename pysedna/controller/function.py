"""`Reconciler`, the interface of the function that is passed to `Manager.controller`, and the code that calls it."""

import inspect
from collections.abc import Awaitable, Callable
from typing import Protocol, cast

from informers import ObjectKey
from informers.support import expect
from pysedna.controller.context import Context, ReconcileContext
from pysedna.controller.loop.attempt import Attempt
from pysedna.controller.loop.result import Result

type ReconcileResult = Result | Awaitable[Result | None] | None
type ReconcileFunction = Callable[[ObjectKey, Context], ReconcileResult]


class Reconciler(Protocol):
    """Makes the actual state match an object's desired state, like controller-runtime's ``reconcile.Reconciler``.

    A reconcile receives a key, not an event. Several changes may lead to a single call, and a call may happen without
    any change. So read the current state, compare it with the desired state, and write the difference. A reconcile
    must be idempotent.

    A key is never reconciled by two workers at once. If the object changes during a reconcile, it is reconciled again
    afterwards. With several workers, different keys are reconciled concurrently.

    Instead of an object with this protocol, you can pass a plain function of (key, context). Either the method or the
    function can be `async`.
    """

    def reconcile(self, key: ObjectKey, context: Context, /) -> ReconcileResult:
        """Reconcile one object.

        Return None to wait for the object's next change, or a `Result` to schedule another call. After an exception,
        the key is retried with backoff.

        :param key: namespace and name of the object, which may no longer exist
        :param context: the client, deadline and log for this call
        :raises TemporaryError: raise it to have the key retried without a traceback in the log
        :raises TerminalError: raise it to prevent retries until the object changes
        """


type Reconcile = ReconcileFunction | Reconciler


def reconcile_function(reconcile: Reconcile) -> ReconcileFunction:
    """Return the function to call for each key.

    :raises TypeError: `reconcile` is a class instead of an instance. Calling the class would only construct an instance
    """
    expect(not inspect.isclass(reconcile), "reconcile", "an instance", reconcile)
    return cast(ReconcileFunction, getattr(reconcile, "reconcile", reconcile))


class KeyReconciler:
    """Adapts a user's reconcile function to the handler interface that a `Controller` calls for each key."""

    def __init__(self, reconcile: ReconcileFunction) -> None:
        self._reconcile = reconcile

    def __call__(self, key: ObjectKey, attempt: Attempt) -> ReconcileResult:
        return self._reconcile(key, ReconcileContext(attempt))
