"""What a reconcile has changed in the status is stored: with other writers, failures and hand-written CRDs."""

from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from informers import BadRequestError, InternalError, InvalidError, RequestTimeout, ServiceUnavailableError
from pysedna.controller import Context, CustomResource, Result, Status, TemporaryError, TerminalError
from pysedna.controller.helpers.changes import rebase
from pysedna.testing import ControlPlane, FakeClient
from tests.controller.children.apps import (
    ANYTHING,
    APP,
    DEPLOYMENT,
    MAP,
    App,
    Json,
    child,
    condition,
    definition,
    naming,
    new_kind,
    workload,
)
from tests.controller.children.program import Programs
from tests.support.cluster import Cluster
from tests.support.waiting import eventually

TEXT = {"type": "string"}
DENIAL = 'admission webhook "a.example.com" denied the request: frozen'


def record(*required: str, **properties: Json) -> Json:
    return {"type": "object", "properties": properties, "required": [*required]}


def conditions(*required: str, **properties: Json) -> Json:
    return {"type": "array", "items": record(*required, **{"type": TEXT, "status": TEXT} | properties)}


def hand_written(cluster: Cluster, namespace: str, status: Json | None, *, subresource: bool = True) -> App:
    cluster.install_crds([definition(kind := new_kind(), status, subresource=subresource)])
    return App(cluster.client, namespace, kind)


def failing_with(*errors: Exception) -> App:
    """Return an object whose next patches fail with these errors, one error each."""
    client = FakeClient(kinds=[definition()])
    for error in errors:
        client.fail_next("patch", APP[1], error)
    return App(client)


@pytest.fixture(params=[True, False], ids=["subresource", "no subresource"])
def programs(request: pytest.FixtureRequest) -> Iterator[Programs]:
    with Programs(FakeClient(kinds=[definition(subresource=request.param)])) as programs:
        yield programs


@pytest.fixture
def app(programs: Programs) -> App:
    return App(programs.client)


@pytest.mark.parametrize(
    ("schema", "subresource"),
    [
        (record("phase", phase=TEXT), True),
        (record(phase=TEXT, conditions=ANYTHING, observedGeneration=TEXT), False),
        (record(phase=TEXT, conditions={"type": "array", "items": TEXT}), True),
        (record(phase=TEXT, conditions=conditions("lastProbeTime", lastProbeTime=TEXT)), True),
    ],
    ids=["a required field", "other types", "strings as conditions", "a required field in conditions"],
)
def test_a_schema_without_room_for_the_report_gets_the_changes(
    cluster: Cluster, namespace: str, schema: Json, subresource: bool
) -> None:
    def reconcile(obj: Json, context: Context) -> None:
        context.apply_children([])
        obj["status"]["phase"] = "Done"

    app = hand_written(cluster, namespace, schema, subresource=subresource)
    app.reconcile(naming([]))
    app.reconcile(reconcile)
    assert app.get().to_dict()["status"] == {"phase": "Done"}


@pytest.mark.kube
@pytest.mark.parametrize("changes", [{}, {"phase": "Done"}])
def test_a_policy_that_denies_the_conditions_fails_the_reconcile_but_loses_no_change(
    control_plane: ControlPlane, changes: Json
) -> None:
    def is_denied() -> bool:
        try:
            app.edit(app.kind, {"status": {"conditions": []}}, subresource="status", dry_run=True)
        except InvalidError:
            return True
        return False

    app = hand_written(control_plane, "default", ANYTHING)
    group = app.kind[0].partition("/")[0]
    rule = {"apiGroups": [group], "apiVersions": ["*"], "operations": ["UPDATE"], "resources": ["*/status"]}
    specs = {
        "ValidatingAdmissionPolicy": {
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": "!has(object.status.conditions)", "message": "no conditions today"}],
        },
        "ValidatingAdmissionPolicyBinding": {"policyName": group, "validationActions": ["Deny"]},
    }
    with ExitStack() as cleanup:
        for kind, spec in specs.items():
            resource = app.client.resource("admissionregistration.k8s.io/v1", kind)
            cleanup.callback(resource.delete, resource.create({"metadata": {"name": group}, "spec": spec}).key)
        eventually(is_denied, "the policy is in force")
        with pytest.raises(InvalidError, match="no conditions today"):
            app.reconcile(lambda obj, context: obj["status"].update(changes))
    assert app.get().get("status", {}) == changes


@pytest.mark.parametrize("field", ["status.conditions[0].type", "status.observedGeneration", "spec.size"])
@pytest.mark.parametrize("changes", [{}, {"phase": "Done"}])
def test_a_denial_by_a_webhook_fails_the_reconcile_even_if_it_names_a_field(field: str, changes: Json) -> None:
    app = failing_with(InvalidError(DENIAL, details={"causes": [{"field": field}]}))
    with pytest.raises(InvalidError, match="frozen"):
        app.reconcile(lambda obj, context: obj["status"].update(changes))
    assert app.get().get("status", {}).get("phase") == changes.get("phase")


def test_a_denial_fails_the_reconcile_even_after_the_schema_has_refused_ready() -> None:
    refusal = InvalidError("unsupported value", details={"causes": [{"field": "status.conditions[0].type"}]})
    with pytest.raises(InvalidError, match="frozen"):
        failing_with(refusal, InvalidError(DENIAL)).reconcile(naming([]))


def test_a_condition_that_is_stored_despite_a_denial_is_dated() -> None:
    app, available = failing_with(InvalidError(DENIAL)), {"type": "Available", "status": "True"}
    with pytest.raises(InvalidError, match="frozen"):
        app.reconcile(lambda obj, context: obj["status"].update(conditions=[available]))
    assert "lastTransitionTime" in condition(app.get(), "Available")


def test_a_terminal_error_is_retried_if_the_status_changes_were_denied() -> None:
    def reconcile(obj: Json, _: Context) -> None:
        obj["status"]["phase"] = "Failed"
        raise TerminalError("no such image")

    app = failing_with(BadRequestError(DENIAL))
    with pytest.raises(BadRequestError, match="frozen"):
        app.reconcile(reconcile)
    assert condition(app.get())["message"] == "no such image"


def test_a_condition_is_dated_even_if_the_schema_refuses_ready(cluster: Cluster, namespace: str) -> None:
    def reconcile(obj: Json, context: Context) -> None:
        context.apply_children([])
        obj["status"]["conditions"] = [{"type": "Available", "status": "True"}]

    schema = conditions("lastTransitionTime", type=TEXT | {"enum": ["Available"]}, lastTransitionTime=TEXT)
    app = hand_written(cluster, namespace, record(conditions=schema))
    app.reconcile(reconcile)
    assert [each["type"] for each in app.get()["status"]["conditions"]] == ["Available"]


def test_conditions_are_still_dated_after_a_report_that_lacked_a_required_field() -> None:
    def reconcile(obj: Json, context: Context) -> None:
        context.apply_children([])
        if "spec" in obj:
            obj["status"] = {"phase": "Done", "conditions": [{"type": "Available", "status": "True"}]}

    schema = conditions(type=TEXT | {"enum": ["Available"]}, lastTransitionTime=TEXT)
    with Programs(FakeClient(kinds=[definition(status=record("phase", phase=TEXT, conditions=schema))])) as programs:
        app = App(programs.client)
        programs.start(APP, reconcile)
        programs.settle()
        app.edit(APP, {"spec": {}})
        programs.settle()
    assert "lastTransitionTime" in condition(app.get(), "Available")


def test_ready_does_not_go_stale_if_the_schema_prunes_its_reason(cluster: Cluster, namespace: str) -> None:
    app = hand_written(cluster, namespace, record(conditions=conditions()))
    app.apply([child(MAP)])
    app.apply([workload()])
    assert condition(app.get()) is None


def test_a_required_list_is_stored_even_if_it_is_empty(cluster: Cluster, namespace: str) -> None:
    app = hand_written(cluster, namespace, record("members", phase=TEXT, members={"type": "array", "items": TEXT}))

    class ThingStatus(Status):
        phase: str = ""
        members: list[str] = []  # noqa: RUF012

    class Thing(CustomResource):
        api_version = app.kind[0]
        status: ThingStatus

    def reconcile(thing: Thing, _: Context) -> None:
        thing.status.phase, thing.status.members = "Empty", []

    app.reconcile(reconcile, model=Thing)
    assert app.get().to_dict()["status"] == {"phase": "Empty", "members": []}


def test_the_status_of_a_deleted_object_does_not_reach_its_successor(cluster: Cluster, namespace: str) -> None:
    def reconcile(obj: Json, _: Context) -> None:
        app.client.resource(app.kind).delete(app.key)
        App(app.client, namespace, app.kind)
        obj["status"]["phase"] = "Done"

    app = hand_written(cluster, namespace, ANYTHING)
    app.reconcile(reconcile)
    assert "status" not in app.get()


@pytest.mark.parametrize("schema", [None, record(observedGeneration={"type": "integer"})])
def test_two_operators_whose_fields_are_pruned_converge(schema: Json | None) -> None:
    with Programs(FakeClient(kinds=[definition(status=schema, subresource=False)])) as programs:
        App(programs.client)
        for _ in range(2):
            programs.start(APP, lambda obj, _: obj["status"].update(phase="Done"))
        assert programs.settle() < 10


def test_a_history_of_conditions_does_not_keep_an_old_verdict(app: App) -> None:
    def reconcile(obj: Json, context: Context) -> None:
        context.apply_children([])
        obj["status"]["conditions"] += [{"type": name, "status": "True"} for name in ("Running", "Failed", "Running")]

    app.apply([workload()])
    app.reconcile(reconcile, DEPLOYMENT)
    assert [each["type"] for each in app.get()["status"]["conditions"]] == ["Running", "Failed", "Running"]


@pytest.mark.parametrize(
    ("base", "ours", "theirs", "merged"),
    [
        ({"a": 1, "b": 1}, {"a": 2}, {"a": 3, "b": 1, "c": 1}, {"a": 2, "c": 1}),
        (["ok"], ["ok", "ok"], ["ok", "failed"], ["ok", "failed", "ok"]),
        (["ok", "ok"], ["ok"], ["ok", "ok", "failed"], ["ok", "failed"]),
        (["a"], ["a", "b"], ["a", "b", "c"], ["a", "b", "c"]),
        ([{"name": "n"}], [{"name": "n", "a": 1}], [{"name": "n", "b": 1}], [{"name": "n", "a": 1, "b": 1}]),
        ([{"type": "T"}], [{"type": "T", "status": 1}], [{"type": "T", "reason": 2}], [{"type": "T", "status": 1}]),
    ],
)
def test_status_changes_are_applied_on_top_of_those_of_another_writer(
    base: Any, ours: Any, theirs: Any, merged: Any
) -> None:
    assert rebase(base, ours, theirs) == merged


@pytest.mark.parametrize("applied", [False, True])
@pytest.mark.parametrize("error", [ServiceUnavailableError("down"), RequestTimeout("no answer")])
def test_a_step_runs_once_although_the_write_of_its_result_fails(
    app: App, programs: Programs, error: Exception, applied: bool
) -> None:
    steps = []

    def reconcile(obj: Json, context: Context) -> None:
        if obj["status"].get("phase") != "Done":
            obj["status"]["phase"] = "Running"
            context.save_status()
            steps.append(app.get()["status"]["phase"])
            subresource = "status" if "status" in app.client.resource(APP).info().subresources else None
            app.edit(APP, {"status": {"theirs": 1}}, subresource=subresource)
            programs.client.fail_next("patch", "App", error, times=3, applied=applied)
            obj["status"]["phase"] = "Done"

    programs.start(APP, reconcile)
    for _ in range(4):
        programs.settle(60)
    status = app.get()["status"]
    assert (steps, status["phase"], status["theirs"]) == (["Running"], "Done", 1)
    assert condition(app.get())["status"] == "True"


def test_a_status_that_is_too_large_does_not_block_later_reconciles(app: App, programs: Programs) -> None:
    def reconcile(obj: Json, _: Context) -> None:
        obj["status"]["log"] = "short" if "spec" in obj else "long"

    programs.start(APP, reconcile)
    programs.client.fail_next("patch", "App", InternalError("etcdserver: request is too large"), times=2)
    programs.settle()
    assert "too large" in condition(app.get())["message"]
    app.edit(APP, {"spec": {}})
    programs.settle()
    assert app.get()["status"]["log"] == "short"


@pytest.mark.parametrize("events_first", [False, True])
def test_saving_progress_does_not_cause_another_reconcile(app: App, programs: Programs, events_first: bool) -> None:
    def reconcile(obj: Json, context: Context) -> Result:
        obj["status"]["phase"] = "Checking"
        context.save_status()
        obj["status"]["phase"] = "Idle"
        return Result(requeue_after=60)

    programs.events_overtake_responses = events_first
    programs.start(APP, reconcile)
    assert programs.settle() == 1


@pytest.mark.parametrize("events_first", [False, True])
def test_a_status_that_another_client_writes_during_a_reconcile_causes_another_one(
    app: App, programs: Programs, events_first: bool
) -> None:
    def reconcile(obj: Json, _: Context) -> None:
        obj["status"]["answer"] = obj["status"].get("question", "none")
        subresource = "status" if "status" in app.client.resource(APP).info().subresources else None
        app.edit(APP, {"status": {"question": "new"}}, subresource=subresource)

    programs.events_overtake_responses = events_first
    programs.start(APP, reconcile)
    programs.settle()
    assert app.get()["status"]["answer"] == "new"


@pytest.mark.parametrize("finalizers", [[], ["example.com/former"]])
def test_adding_the_finalizer_does_not_cut_a_delay_short(app: App, programs: Programs, finalizers: list[str]) -> None:
    def reconcile(*_: object) -> None:
        raise TemporaryError("not yet", delay=60)

    app.edit(APP, {"metadata": {"finalizers": finalizers}})
    programs.start(APP, reconcile, finalize=lambda *_: None, former_finalizers=finalizers)
    assert programs.settle() == 1
    ours = app.get()["metadata"]["finalizers"]
    app.edit(APP, {"metadata": {"finalizers": []}})
    assert programs.settle() == 1
    assert app.get()["metadata"]["finalizers"] == ours


def fail(*_: object) -> None:
    raise TemporaryError("not yet")


def set_ready(obj: Json, _: Context) -> None:
    obj["status"]["conditions"] = [{"type": "Ready", "status": "True", "reason": "Mine"}]


@pytest.mark.parametrize("other", [naming([]), fail, set_ready, lambda *_: None])
@pytest.mark.parametrize("first", [naming([workload()]), fail])
def test_two_operators_that_disagree_on_ready_converge(app: App, programs: Programs, first: Any, other: Any) -> None:
    programs.start(APP, first, owns=[DEPLOYMENT])
    programs.start(APP, other)
    assert programs.settle() < 10
