"""A Job that `finalize` starts, such as a last backup, ends before the object and its other children are deleted."""

import time
from typing import Any
from unittest.mock import Mock

import pytest

from informers import ForbiddenError, Json, Object
from informers.rest.request import Request
from pysedna.controller import Context, Owns, Result
from pysedna.testing import FakeClient
from pysedna.testing.fake.client import backend_of
from tests.controller.children.apps import APP, JOB, MAP, POD, App, child, condition, definition, job, naming, pod_spec
from tests.controller.children.program import Programs

COMPLETE, FAILED = ({"status": {"conditions": [{"type": end, "status": "True"}]}} for end in ("Complete", "Failed"))


def back_up(_: Json, context: Context) -> None:
    context.apply_children([job("backup:1")], prune=False)


def keep_jobs(_: Json, context: Context) -> None:
    context.apply_children(context.children(JOB))


def has_no_spec(obj: Object) -> bool:
    return not obj.get("spec")


def back_up_once(obj: Json, context: Context) -> None:
    if not context.children(JOB):
        back_up(obj, context)


@pytest.mark.parametrize("finalize", [back_up, back_up_once])
@pytest.mark.parametrize("jobs", [JOB, Owns(JOB, metadata_only=True)], ids=["whole Jobs", "only metadata"])
@pytest.mark.parametrize(("end", "waits"), [("Complete", False), ("Failed", True)])
def test_the_object_stays_until_the_job_has_succeeded(
    programs: Programs, finalize: Any, jobs: Any, end: str, waits: bool
) -> None:
    app = App(programs.client)
    programs.start(APP, naming([child(MAP)]), finalize=finalize, owns=[MAP, jobs])
    programs.settle()
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    app.edit(JOB, {"status": {"active": 1}}, subresource="status")
    app.edit(APP, {"metadata": {"labels": {"cause": "another-call"}}})
    programs.settle(1)
    assert "Job default/a" in condition(app.get())["message"]
    assert app.get(MAP)

    app.edit(JOB, {"status": {"conditions": [{"type": end, "status": "True"}]}}, subresource="status")
    programs.settle(1)
    assert bool(programs.client.resource(APP).list().items) == waits


@pytest.mark.parametrize("jobs", [JOB, Owns(JOB, keep=True)], ids=["pruned", "kept"])
def test_finalize_gives_up_on_its_job_by_no_longer_desiring_the_job(programs: Programs, jobs: Any) -> None:
    def finalize(obj: Json, context: Context) -> None:
        context.apply_children([] if obj.get("spec") else [job("backup:1")])

    app = App(programs.client)
    programs.start(APP, naming([]), finalize=finalize, owns=[jobs])
    programs.settle()
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    app.edit(APP, {"spec": {"skipBackup": True}})
    programs.settle(1)
    assert not programs.client.resource(APP).list().items


def test_in_a_deletion_in_the_foreground_the_job_starts_after_the_garbage_collector_has_finished(
    programs: Programs,
) -> None:
    app = App(programs.client)
    programs.start(APP, naming([]), finalize=back_up, owns=[JOB])
    programs.settle()
    programs.client.resource(APP).delete("default/a", propagation="Foreground")
    programs.settle(1)
    assert not app.get(JOB)

    ours = [each for each in app.get().finalizers if each != "foregroundDeletion"]
    app.edit(APP, {"metadata": {"finalizers": ours}})
    programs.settle(1)
    assert app.get(JOB)
    assert "Job default/a" in condition(app.get())["message"]


def test_a_job_that_reconcile_has_created_does_not_hold_up_the_deletion(programs: Programs) -> None:
    App(programs.client)
    programs.start(APP, back_up, finalize=keep_jobs, owns=[JOB])
    programs.settle()
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    assert not programs.client.resource(APP).list().items


def test_the_job_of_an_opt_out_is_awaited_after_an_edit_and_a_later_deletion() -> None:
    def finalize(obj: Json, context: Context) -> None:
        context.apply_children([job("backup:1", activeDeadlineSeconds=obj["spec"]["seconds"])], prune=False)

    now = Mock(return_value=time.time())
    with Programs(FakeClient(kinds=[definition()], now=now)) as programs:
        app = App(programs.client)
        programs.start(APP, naming([]), finalize=finalize, owns=[JOB], manages=has_no_spec)
        programs.settle()
        for seconds in (100, 200):
            app.edit(APP, {"spec": {"seconds": seconds}})
            programs.settle(1)
            assert app.get(JOB)["spec"]["activeDeadlineSeconds"] == seconds

        now.return_value += 60
        programs.client.resource(APP).delete("default/a")
        programs.settle(1)
        assert "Job default/a" in condition(app.get())["message"]


def test_the_job_of_a_pod_is_awaited_beyond_the_grace_period(programs: Programs) -> None:
    pods = programs.client.resource(POD)
    pods.create({"metadata": {"namespace": "default", "name": "a"}, "spec": {**pod_spec(), "nodeName": "node"}})
    programs.start(POD, naming([]), finalize=back_up, owns=[JOB])
    programs.settle()
    pods.delete("default/a")
    programs.settle(1)
    pods.delete("default/a", grace_period=0)
    programs.settle(1)
    assert pods.get("default/a").finalizers


def leave_a_job_behind(programs: Programs, app: App, end: Json = COMPLETE) -> str:
    """Opt out, and opt in again when the Job of `finalize` ends. Return the uid of that Job."""
    programs.settle()
    app.edit(APP, {"spec": {"optOut": True}})
    programs.settle(1)
    app.edit(JOB, end, subresource="status")
    app.edit(APP, {"spec": None})
    programs.settle(1)
    return app.get(JOB).uid


@pytest.mark.parametrize("finalize", [back_up, back_up_once])
@pytest.mark.parametrize("ends_by", ["deletion", "opt-out"])
def test_the_job_of_an_earlier_cleanup_runs_again(programs: Programs, finalize: Any, ends_by: str) -> None:
    app = App(programs.client)
    programs.start(APP, lambda *_: None, finalize=finalize, owns=[JOB], manages=has_no_spec)
    earlier = leave_a_job_behind(programs, app)

    if ends_by == "deletion":
        programs.client.resource(APP).delete("default/a")
    else:
        app.edit(APP, {"spec": {"optOut": True}})
    programs.settle(1)
    assert app.get(JOB).uid != earlier
    assert app.get().finalizers


@pytest.mark.parametrize("is_recreated", [False, True], ids=["the same object", "a new object with the same name"])
def test_a_kept_job_of_an_earlier_cleanup_holds_up_the_deletion_until_the_job_is_deleted(
    programs: Programs, is_recreated: bool
) -> None:
    app, apps = App(programs.client), programs.client.resource(APP)
    owns = [Owns(JOB, keep=True)]
    programs.start(APP, naming([]), finalize=back_up, owns=owns, manages=has_no_spec)
    if is_recreated:
        programs.settle()
        apps.delete("default/a")
        programs.settle(1)
        app.edit(JOB, COMPLETE, subresource="status")
        programs.settle(1)
        app = App(programs.client)
        programs.settle(1)
    else:
        leave_a_job_behind(programs, app)

    apps.delete("default/a")
    programs.settle(1)
    assert "Job default/a is left from an earlier cleanup" in condition(app.get())["message"]

    programs.client.resource(JOB).delete("default/a", propagation="Background")
    programs.settle(1)
    assert app.get()
    app.edit(JOB, COMPLETE, subresource="status")
    programs.settle(1)
    assert not apps.list().items


def test_a_job_that_completed_in_an_earlier_cleanup_runs_again_although_the_job_is_gone(programs: Programs) -> None:
    def finalize(obj: Json, context: Context) -> Result:
        back_up(obj, context)
        return Result(requeue_after=60)

    app = App(programs.client)
    programs.start(APP, lambda *_: None, finalize=finalize, owns=[JOB], manages=has_no_spec)
    programs.settle()
    app.edit(APP, {"spec": {"optOut": True}})
    programs.settle(1)
    app.edit(JOB, COMPLETE, subresource="status")
    programs.settle(1)
    programs.client.resource(JOB).delete("default/a", propagation="Background")
    programs.settle(1)
    assert not app.get(JOB)

    app.edit(APP, {"spec": None})
    programs.settle(1)
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    assert app.get(JOB)


def test_a_failed_job_of_an_earlier_cleanup_does_not_hold_up_the_deletion(programs: Programs) -> None:
    def finalize(obj: Json, context: Context) -> None:
        if obj.get("spec"):
            back_up(obj, context)

    app = App(programs.client)
    programs.start(APP, lambda *_: None, finalize=finalize, owns=[JOB], manages=has_no_spec)
    leave_a_job_behind(programs, app, FAILED)
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    assert not programs.client.resource(APP).list().items


@pytest.mark.parametrize("finalize", [back_up, back_up_once])
def test_a_job_that_is_deleted_before_its_success_runs_again(programs: Programs, finalize: Any) -> None:
    app = App(programs.client)
    programs.start(APP, naming([]), finalize=finalize, owns=[JOB])
    programs.settle()
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    first = app.get(JOB).uid
    programs.client.resource(JOB).delete("default/a", propagation="Foreground")
    programs.settle(1)
    assert app.get()

    app.edit(JOB, {"metadata": {"finalizers": None}})
    programs.settle(1)
    assert app.get(JOB).uid != first


def test_an_add_on_warns_that_its_failed_job_holds_up_the_deletion(
    programs: Programs, caplog: pytest.LogCaptureFixture
) -> None:
    app = App(programs.client)
    programs.start(APP, naming([]), finalize=back_up, owns=[JOB], add_on=True)
    programs.settle()
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    assert "ChildFailed" not in caplog.text
    app.edit(JOB, FAILED, subresource="status")
    programs.settle(1)
    assert "ChildFailed: Job default/a has failed" in caplog.text


def test_the_deletion_waits_while_the_job_of_an_earlier_cleanup_is_terminating(programs: Programs) -> None:
    app = App(programs.client)
    programs.start(APP, lambda *_: None, finalize=back_up, owns=[JOB], manages=has_no_spec)
    earlier = leave_a_job_behind(programs, app)
    app.edit(JOB, {"metadata": {"finalizers": ["example.com/archive"]}})
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    assert "Job default/a" in condition(app.get())["message"]

    app.edit(JOB, {"metadata": {"finalizers": None}})
    programs.settle(1)
    assert app.get(JOB).uid != earlier


def test_an_opt_in_starts_a_new_cleanup_even_if_the_old_job_cannot_be_updated(programs: Programs) -> None:
    app = App(programs.client)
    programs.start(APP, lambda *_: None, finalize=back_up, owns=[JOB], manages=has_no_spec)
    programs.settle()
    app.edit(APP, {"spec": {"optOut": True}})
    programs.settle(1)
    earlier = app.edit(JOB, COMPLETE, subresource="status").uid
    programs.client.fail_next("patch", "Job", ForbiddenError("a webhook is down"), times=100)
    app.edit(APP, {"spec": None})
    programs.settle(1)
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    assert app.get()
    assert earlier not in [each.uid for each in programs.client.resource(JOB).list().items]


def test_the_job_does_not_run_again_if_the_last_step_of_an_opt_out_fails(
    programs: Programs, monkeypatch: pytest.MonkeyPatch
) -> None:
    server = backend_of(programs.client)
    serve = server.call

    def keep_finalizer(request: Request, *more: Any) -> bytes:
        if b'"finalizers":[]' in (request.body or b""):
            raise ForbiddenError("a webhook is down")
        return serve(request, *more)

    app = App(programs.client)
    programs.start(APP, naming([]), finalize=back_up, owns=[JOB], manages=has_no_spec)
    programs.settle()
    app.edit(APP, {"spec": {"optOut": True}})
    programs.settle(1)
    with monkeypatch.context() as patch:
        patch.setattr(server, "call", keep_finalizer)
        app.edit(JOB, COMPLETE, subresource="status")
        programs.settle(1)
        assert app.get().finalizers
    programs.settle(60)
    assert (app.get(JOB), app.get().finalizers, app.get().annotations) == (None, (), {})


@pytest.mark.parametrize("function", ["reconcile", "finalize"])
def test_a_job_belongs_to_the_function_that_creates_it_even_if_the_object_opts_in_or_out_meanwhile(
    programs: Programs, function: str
) -> None:
    def slow(obj: Json, context: Context) -> None:
        if not app.get(JOB):
            app.edit(APP, {"spec": None if obj.get("spec") else {"optOut": True}})
            obj["status"] = {"phase": "Starting"}
            context.save_status()  # the response shows the edit
            back_up(obj, context)

    app, functions = App(programs.client), {"reconcile": lambda *_: None, "finalize": lambda *_: None, function: slow}
    owns = [Owns(JOB, prune=False)]
    programs.start(APP, functions["reconcile"], finalize=functions["finalize"], owns=owns, manages=has_no_spec)
    programs.settle()
    app.edit(APP, {"spec": {"optOut": True}})
    programs.settle(1)
    assert ("pysedna.io/created-by-finalize" in app.get(JOB).annotations) == (function == "finalize")


def test_a_job_of_an_earlier_cleanup_that_reconcile_desires_does_not_run_again(programs: Programs) -> None:
    reconcile, app = Mock(return_value=None), App(programs.client)
    programs.start(APP, lambda *args: reconcile(*args), finalize=back_up, owns=[JOB], manages=has_no_spec)
    leave_a_job_behind(programs, app)
    reconcile.side_effect = back_up
    app.edit(APP, {"metadata": {"labels": {"cause": "another-call"}}})
    programs.settle(1)
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    assert not programs.client.resource(APP).list().items


def test_the_job_of_a_deletion_does_not_depend_on_the_annotations_of_the_object(programs: Programs) -> None:
    app = App(programs.client)
    programs.start(APP, naming([]), finalize=back_up, owns=[JOB])
    programs.settle()
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    app.edit(APP, {"metadata": {"annotations": None}})  # as a controller does that overwrites all annotations
    app.edit(JOB, COMPLETE, subresource="status")
    programs.settle(1)
    assert not programs.client.resource(APP).list().items


def test_a_restored_object_does_not_take_the_job_of_its_original_for_its_own(programs: Programs) -> None:
    app, apps = App(programs.client), programs.client.resource(APP)
    programs.start(APP, naming([]), finalize=back_up, owns=[Owns(JOB, keep=True)], manages=has_no_spec)
    programs.settle()
    app.edit(APP, {"spec": {"optOut": True}})
    programs.settle(1)
    saved = app.get().to_dict()
    app.edit(JOB, COMPLETE, subresource="status")
    programs.settle(1)
    apps.delete("default/a")
    programs.settle(1)

    metadata = {name: saved["metadata"][name] for name in ("name", "namespace", "annotations", "finalizers")}
    apps.create({"metadata": metadata, "spec": saved["spec"]})
    programs.settle(1)
    assert "left from an earlier cleanup" in condition(app.get())["message"]

    programs.client.resource(JOB).delete("default/a", propagation="Background")
    programs.settle(1)
    app.edit(JOB, COMPLETE, subresource="status")
    programs.settle(1)
    assert not app.get().finalizers
