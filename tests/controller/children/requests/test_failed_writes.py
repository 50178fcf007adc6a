"""A write of a child that fails: it is raised, or with `check=False` returned and given a backoff of its own."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest

from informers import ConflictError, ForbiddenError, Object, ObjectKey
from informers.errors import RequestTimeout
from pysedna.controller import Cancelled, Context, FailedWrite, Result, TemporaryError
from pysedna.controller.children.model.failed_write import Request
from pysedna.controller.children.model.tracking import ChildId, Owner
from pysedna.controller.children.state.retries import Retries
from pysedna.controller.loop.client.request_pool import one_by_one
from pysedna.testing import FakeClient, reconcile_once
from tests.controller.children.apps import APP, JOB, MAP, SECRET, App, Json, child, condition, job, naming
from tests.controller.children.program import Programs
from workqueue.testing import FakeClock

A: Request = ("create", ChildId("", "Pod", ObjectKey("default", "a")))
B: Request = ("create", ChildId("", "Pod", ObjectKey("default", "b")))


def owner(generation: int = 1) -> Owner:
    return Owner(Object.from_dict({"metadata": {"name": "a", "uid": "1", "generation": generation}}), "test")


def failing(message: str = "no") -> Callable[[], None]:
    def write() -> None:
        raise ForbiddenError(message)

    return write


def test_a_refused_child_is_returned_and_the_reconcile_goes_on() -> None:
    client = FakeClient(kinds=[APP])
    app = App(client)

    def reconcile(obj: Json, context: Context) -> None:
        children = context.apply_children([child(SECRET), child(MAP)], check=False)
        obj["status"]["refused"] = [f"{each.verb} {each.kind} {each.key}" for each in children.failed_writes]

    client.fail_next("patch", "Secret", ForbiddenError("exceeded quota"))
    with pytest.raises(TemporaryError, match="exceeded quota"):
        app.reconcile(reconcile, SECRET, MAP)
    assert app.get().to_dict()["status"]["refused"] == ["create Secret default/a"]
    assert app.get(MAP) is not None


def test_ready_gives_the_reason_of_a_rejection_although_an_earlier_child_is_still_starting() -> None:
    client = FakeClient(kinds=[APP])
    app = App(client)

    def reconcile(obj: Json, context: Context) -> None:
        context.apply_children([job(), child(MAP)], check=False)

    client.fail_next("patch", "ConfigMap", ForbiddenError("exceeded quota: gpus"))
    with pytest.raises(TemporaryError):
        app.reconcile(reconcile, JOB, MAP)
    assert "exceeded quota: gpus" in condition(app.get())["message"]


def test_the_delay_doubles_up_to_a_minute_and_no_write_is_sent_meanwhile() -> None:
    clock = FakeClock()
    retries, delays = Retries(clock), []
    for _ in range(8):
        assert retries.send_unless_in_backoff(owner(), {A: failing()}, one_by_one)
        assert not retries.send_unless_in_backoff(owner(), {A: failing()}, one_by_one)
        delays.append(retries.delay(owner(), A))
        clock.advance(delays[-1])
    assert delays == [1, 2, 4, 8, 16, 32, 60, 60]
    retries.send_unless_in_backoff(owner(), {A: lambda: None}, one_by_one)
    assert retries.failed_write(owner(), A) is None


def test_neither_another_child_nor_a_new_spec_has_to_wait() -> None:
    retries = Retries(FakeClock())
    retries.send_unless_in_backoff(owner(), {A: failing()}, one_by_one)
    assert (retries.delay(owner(), A), retries.delay(owner(), B), retries.delay(owner(2), A)) == (1, 0, 0)


@pytest.mark.parametrize(
    ("second", "kept"),
    [("denied (request 2)", True), ("exceeded quota", False), ("a" * 1_000_000, False)],
    ids=["another number", "other words", "a word that quadratic work would take hours for"],
)
def test_the_error_changes_only_when_its_message_changes(second: str, kept: bool) -> None:
    clock = FakeClock()
    retries = Retries(clock)
    seen: list[Any] = []
    for message in ("denied (request 1)", second):
        retries.send_unless_in_backoff(owner(), {A: failing(message)}, one_by_one)
        seen.append(retries.failed_write(owner(), A))
        clock.advance(1)
    assert (seen[1].error is seen[0].error, seen[0].persistent, seen[1].persistent) == (kept, False, True)


def test_after_a_timeout_the_remaining_writes_are_postponed_and_then_sent_first() -> None:
    clock = FakeClock()
    retries, sent = Retries(clock), []

    def hang(request: Request) -> None:
        sent.append(request)
        clock.advance(30)
        raise RequestTimeout("no answer")

    for _ in range(2):
        retries.send_unless_in_backoff(owner(), {A: lambda: hang(A), B: lambda: hang(B)}, one_by_one)
        failed_write = retries.failed_write(owner(), B)
        assert isinstance(failed_write, FailedWrite)
        assert failed_write.persistent
        clock.advance(1)
    assert sent == [A, B]


def test_an_owner_waits_for_a_refused_deletion_even_if_finalize_does_not_check() -> None:
    client = FakeClient(kinds=[APP])
    app, role = App(client), child(("rbac.authorization.k8s.io/v1", "ClusterRole"))

    def apply(obj: Json, context: Context) -> None:
        context.apply_children([role, child(MAP)], check=False)

    app.reconcile(apply, (role["apiVersion"], role["kind"]), MAP, finalize=apply)
    client.resource(APP).delete(app.key)
    client.fail_next("delete", "ClusterRole", ForbiddenError("no"))
    with pytest.raises(ForbiddenError):
        app.reconcile(apply, (role["apiVersion"], role["kind"]), MAP, finalize=apply, cascade=True)
    assert app.get().finalizers


def test_a_failure_that_was_raised_is_retried_by_the_next_reconcile_without_a_backoff_of_its_own() -> None:
    client = FakeClient(kinds=[APP])
    app = App(client)
    client.fail_next("patch", "ConfigMap", ForbiddenError("no"))
    with Programs(client) as programs:
        programs.start(APP, naming([child(MAP)]), owns=[MAP])
        programs.settle()
        programs.settle(0.01)
    assert app.get(MAP) is not None


def test_a_call_that_checks_does_not_raise_the_failure_of_an_earlier_call_that_did_not() -> None:
    client = FakeClient(kinds=[APP])
    app, returned = App(client), []

    def reconcile(obj: Json, context: Context) -> None:
        context.apply_children([child(SECRET)], prune=False, check=False)
        returned.append(context.apply_children([child(MAP)]))

    client.fail_next("patch", "Secret", ForbiddenError("exceeded quota"))
    with pytest.raises(TemporaryError, match="exceeded quota"):
        app.reconcile(reconcile, SECRET, MAP)
    assert returned


def test_a_slow_rejection_does_not_postpone_the_other_writes() -> None:
    clock, sent = FakeClock(), []

    def reject_slowly() -> None:
        clock.advance(5)
        raise ForbiddenError("denied by a webhook")

    Retries(clock).send_unless_in_backoff(owner(), {A: reject_slowly, B: lambda: sent.append(B)}, one_by_one)
    assert sent == [B]


@pytest.mark.parametrize("check", [True, False])
def test_a_creation_that_has_lost_the_race_for_a_quota_is_sent_again_at_once(check: bool) -> None:
    client = FakeClient(kinds=[APP])
    app = App(client)
    client.fail_next("patch", "ConfigMap", ConflictError('Operation cannot be fulfilled on resourcequotas "all"'))
    app.reconcile(lambda obj, context: context.apply_children([child(MAP)], check=check) and None, MAP)
    assert app.get(MAP) is not None


def test_ready_reports_a_creation_that_admission_rejects_with_a_conflict() -> None:
    client = FakeClient(kinds=[APP])
    app = App(client)
    client.fail_next("patch", "ConfigMap", ConflictError("the host name is taken"))
    with pytest.raises(ConflictError):
        app.apply([child(MAP)])
    assert "the host name is taken" in condition(app.get())["message"]


@pytest.mark.parametrize("check", [True, False])
def test_an_edit_of_an_outdated_child_cancels_the_reconcile_and_prunes_nothing(check: bool) -> None:
    app = App(FakeClient(kinds=[APP]))
    app.apply([child(MAP), child(MAP, "other")])

    def reconcile(obj: Json, context: Context) -> None:
        edited = context.children(MAP)[0].to_dict() | {"data": {"by": "the function"}}
        app.edit(MAP, {"data": {"by": "someone else"}})
        context.apply_children([edited], check=check)

    with pytest.raises(Cancelled):
        app.reconcile(reconcile, MAP)
    assert app.get(MAP)["data"] == {"by": "someone else"}
    assert app.get(MAP, "other") is not None


def test_a_failure_that_the_function_catches_is_retried_after_its_backoff() -> None:
    client = FakeClient(kinds=[APP])
    app = App(client)

    def reconcile(obj: Json, context: Context) -> None:
        with suppress(ForbiddenError):
            context.apply_children([child(MAP)])

    client.fail_next("patch", "ConfigMap", ForbiddenError("no"))
    with Programs(client) as programs:
        programs.start(APP, reconcile, owns=[MAP])
        programs.settle()
        assert app.get(MAP) is None
        programs.settle(1)
    assert app.get(MAP) is not None


def test_ready_reports_a_deletion_that_admission_rejects_with_a_conflict() -> None:
    client = FakeClient(kinds=[APP])
    app = App(client)
    app.apply([child(MAP)])
    client.fail_next("delete", "ConfigMap", ConflictError("it is in use"), times=99)
    with pytest.raises(ConflictError):
        app.reconcile(naming([]), MAP)
    assert "it is in use" in condition(app.get())["message"]


def test_the_earlier_retry_of_a_write_keeps_the_priority_of_the_result() -> None:
    def reconcile(obj: Json, context: Context) -> Result:
        context.apply_children([child(MAP)], check=False)
        return Result(requeue_after=3600, priority=7)

    app = App(client := FakeClient(kinds=[APP]))
    client.fail_next("patch", "ConfigMap", ConflictError("another client was faster"))
    result = reconcile_once(lambda m: m.reconciler(APP, reconcile, owns=[MAP], add_on=False), client, app.key)
    assert (result.requeue_after < 3600, result.priority) == (True, 7)
