"""`Reconciler`, the function of `Manager.controller`, and how a controller calls it."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable
from typing import Protocol, cast

from informers import ObjectKey
from informers.support import expect
from pysedna.controller.context import Context, ReconcileContext
from pysedna.controller.loop.attempt import Attempt
from pysedna.controller.loop.result import Result

ReconcileResult = Result | None | Awaitable[Result | None]
ReconcileFunction = Callable[[ObjectKey, Context], ReconcileResult]


class Reconciler(Protocol):
    """Brings the world into the state that an object asks for, like controller-runtime's ``reconcile.Reconciler``.

    A reconcile gets a key, not an event: several changes may lead to one call, and a call may come without a change. So
    read the current state, compare it with the desired one, and write the difference. Running it twice must do no harm.

    A key is never reconciled twice at once; a change during a reconcile leads to another one. With several workers,
    different keys are reconciled at the same time. A plain function of (key, context) works as well as this protocol,
    and either may be `async`.
    """

    def reconcile(self, key: ObjectKey, context: Context, /) -> ReconcileResult:
        """Reconcile one object. Return None to wait for its next change, or a `Result` to be called again earlier.

        After an exception, the key is retried with backoff.

        :param key: namespace and name of the object, which may no longer exist
        :param context: the client, deadline and log for this call
        :raises TemporaryError: to be retried without a traceback in the log
        :raises TerminalError: not to be retried before the object changes
        """


Reconcile = ReconcileFunction | Reconciler


def reconcile_function(reconcile: Reconcile) -> ReconcileFunction:
    """Return the function to call for each key. Raises TypeError for a class, whose constructor would be called."""
    expect(not inspect.isclass(reconcile), "reconcile", "an instance", reconcile)
    return cast(ReconcileFunction, getattr(reconcile, "reconcile", reconcile))


class KeyReconciler:
    """The handler of a `Controller` that calls a `Reconciler`."""

    def __init__(self, reconcile: ReconcileFunction) -> None:
        self._reconcile = reconcile

    def __call__(self, key: ObjectKey, attempt: Attempt) -> ReconcileResult:
        return self._reconcile(key, ReconcileContext(attempt))
