"""An add-on takes nothing over, and writes to its object only if its code asks for that or a child needs it."""

import secrets
from contextlib import suppress
from dataclasses import dataclass
from typing import Annotated, Any

import msgspec
import pytest

from informers import ConflictError, ForbiddenError, Object, ObjectKey, kind_of
from pysedna.controller import (
    Context,
    CustomResource,
    Manager,
    OwnershipConflict,
    Owns,
    Status,
    TemporaryError,
    TerminalError,
    generation_changed,
)
from pysedna.controller.children.model.tracking import COMPLETED, CONTROLLER, OWNER, PAUSED
from pysedna.controller.children.requests.owner import OwnerHandle
from pysedna.controller.diff.dry_run import DryRun
from pysedna.controller.diff.runner import Runner
from pysedna.controller.loop.reporting.metrics import NO_STATE, ObjectState
from pysedna.controller.reconciler.object_states import object_states
from pysedna.controller.reconciler.reconciler import ObjectReconciler
from pysedna.testing import FakeClient, assert_converges, running_manager
from tests.controller.children.apps import (
    APP,
    DEPLOYMENT,
    JOB,
    MAP,
    SECRET,
    SERVICE,
    App,
    Json,
    child,
    condition,
    job,
    naming,
)
from tests.controller.children.program import Programs
from tests.controller.diff.previewing import preview
from tests.controller.reconciler.test_opt_in import OPT_IN, OPT_OUT, ROLE, has_label
from tests.support.waiting import eventually

# A main controller that is built on pysedna has written this condition, so its reason is one of ours.
FAILED = {"conditions": [{"type": "Ready", "status": "False", "reason": "ReconcileFailed", "message": "expired"}]}
ADD_ON: Json = {"add_on": True, "name": "extra"}
FILTERED = ADD_ON | {"manages": has_label}
COMPLETE = {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}


class Attempts(msgspec.Struct):
    failed: int = 0
    limit: int = 3


class Counted(Status):
    token: str = msgspec.field(default_factory=secrets.token_hex)
    count: int = 0
    attempts: Attempts = msgspec.field(default_factory=Attempts)


class Generated(msgspec.Struct):
    conditions: list[dict[str, Any]] | None = None


@dataclass
class Plain:
    api_version, kind = APP
    status: Status


def model(status: object = None, kind: tuple[str, str] = APP) -> type:
    fields = {"api_version": kind[0], "__annotations__": {"status": status} if status else {}}
    return type(CustomResource)(kind[1], (CustomResource,), fields)  # type: ignore[misc,no-any-return]


def nothing(obj: Any, context: Context) -> None:
    pass


@pytest.fixture
def app(programs: Programs) -> App:
    app = App(programs.client)
    app.edit(APP, {"status": FAILED}, subresource="status")
    return app


def child_of_main_controller(app: App, kind: tuple[str, str] = MAP, name: str = "a", **metadata: Any) -> Object:
    reference = {"apiVersion": APP[0], "kind": APP[1], "name": "a", "uid": app.get().uid, "controller": True}
    metadata |= {"name": name, "namespace": app.namespace, "ownerReferences": [reference]}
    return app.client.resource(kind).create({"metadata": metadata, "data": {"password": "c2VjcmV0"}})


# Which of the two a reconciler is


@pytest.mark.parametrize(
    ("kind", "is_add_on"),
    [
        (DEPLOYMENT, True),
        (("networking.k8s.io/v1", "Ingress"), True),
        (model(Status, DEPLOYMENT), True),
        (model(Status), False),
        (model(Counted), False),
        (model(Annotated[Counted, msgspec.Meta(title="a")]), False),
        (Plain, False),
    ],
)
def test_built_in_kinds_and_classes_with_our_status_have_a_default(kind: Any, is_add_on: bool) -> None:
    handler = Manager(FakeClient(), name="test").reconciler(kind, nothing).reconciler
    assert isinstance(handler, ObjectReconciler)
    assert (handler.spec.is_add_on, handler.spec.reports_status) == (is_add_on, not is_add_on)


@pytest.mark.parametrize("options", [{}, {"owns": [MAP]}, {"report_status": False}])
@pytest.mark.parametrize("kind", [APP, ("gateway.networking.k8s.io/v1", "Gateway"), model(), model(Generated)])
def test_any_other_kind_needs_the_option(kind: Any, options: Json) -> None:
    with pytest.raises(ValueError, match=rf"add_on is required for {kind_of(kind).kind} .*add_on=False.*add_on=True"):
        Manager(FakeClient(), name="test").reconciler(kind, nothing, **options)


# The status


@pytest.mark.parametrize("situation", ["succeeds", "fails", "paused"])
@pytest.mark.parametrize("kind", [APP, model(Generated), model(Counted)])
def test_the_object_is_not_written_unasked(app: App, kind: Any, situation: str) -> None:
    def reconcile(_: object, context: Context) -> None:
        context.apply_children([child(MAP)])
        if situation == "fails":
            raise TemporaryError("the chat server is down")

    app.edit(APP, OPT_IN)
    before = app.edit(APP, {"metadata": {"annotations": {PAUSED: str(situation == "paused")}}})
    with suppress(TemporaryError):
        app.reconcile(reconcile, MAP, model=kind, **FILTERED)
    assert app.get().resource_version == before.resource_version
    assert (app.get(MAP) is None) == (situation == "paused")


@pytest.mark.parametrize("way", ["return", "save_status", "update_status"])
def test_a_change_of_the_status_writes_no_defaults_of_the_class(app: App, way: str) -> None:
    def change(obj: Any) -> None:
        obj.status.attempts.failed = 1

    def reconcile(obj: Any, context: Context) -> None:
        context.update_status(change) if way == "update_status" else change(obj)
        if way == "save_status":
            context.save_status()

    app.reconcile(reconcile, model=model(Counted), **ADD_ON)
    assert app.get().to_dict()["status"] == FAILED | {"attempts": {"failed": 1}}


@pytest.mark.parametrize("options", [ADD_ON, {"add_on": False, "report_status": False}])
def test_a_condition_gets_its_time_and_is_written_once_where_ready_is_not_ours(app: App, options: Json) -> None:
    def reconcile(obj: Any, context: Context) -> None:
        obj.status.set("Monitored", True, reason="Scraped")

    app.reconcile(reconcile, model=model(Counted), **options)
    written = app.get()
    assert written.to_dict()["status"]["conditions"] == [*FAILED["conditions"], condition(written, "Monitored")]
    assert "observedGeneration" not in written["status"]
    assert condition(written, "Monitored")["lastTransitionTime"]
    app.reconcile(reconcile, model=model(Counted), **options)
    assert app.get().resource_version == written.resource_version


def test_lasting_conflicts_do_not_keep_the_function_from_running(
    programs: Programs, app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    def conflict(*arguments: Any, **options: Any) -> None:
        raise ConflictError("the object has been modified")

    def reconcile(obj: Json, context: Context) -> None:
        obj["status"]["seen"] = True
        context.apply_children([child(MAP, data=obj.get("spec"))])

    monkeypatch.setattr(OwnerHandle, "patch", conflict)
    programs.start(APP, reconcile, owns=[MAP], **ADD_ON)
    programs.settle()
    app.edit(APP, {"spec": {"color": "red"}})
    programs.settle(1)
    assert app.get(MAP)["data"] == {"color": "red"}


def test_an_add_on_does_not_yield_to_the_status_that_it_has_saved_itself(programs: Programs, app: App) -> None:
    def back_up(obj: Any, context: Context) -> None:
        if not obj.status.is_true("BackedUp"):
            obj.status.set("BackedUp", False, reason="Running")
            context.save_status()
            obj.status.set("BackedUp", True, reason="Done")

    programs.start(model(Status), back_up, **ADD_ON)
    assert programs.settle() == 1
    assert condition(app.get(), "BackedUp")["reason"] == "Done"


def test_a_function_that_has_yielded_is_called_again_even_if_it_gives_up(programs: Programs, app: App) -> None:
    calls = []

    def reconcile(obj: Json, context: Context) -> None:
        calls.append(obj)
        if not (entries := obj["status"].get("parents", [])):
            app.edit(APP, {"status": {"parents": ["theirs"]}}, subresource="status")
        obj["status"]["parents"] = [*entries, "ours"]
        raise TerminalError("the route is invalid")

    programs.start(APP, reconcile, predicates=[generation_changed], **ADD_ON)
    programs.lag["App"] = int(app.get().resource_version)
    programs.settle()
    assert len(calls) == 1, "while the cache lags, another call would only collide again"
    programs.lag.clear()
    programs.settle(1)
    assert app.get()["status"]["parents"] == ["theirs", "ours"]


def test_the_finalizer_stays_until_the_cleanup_of_the_status_is_stored(programs: Programs, app: App) -> None:
    def finalize(obj: Json, context: Context) -> None:
        if (entries := obj["status"]["parents"]) == ["ours"]:
            app.edit(APP, {"status": {"parents": ["ours", "theirs"]}}, subresource="status")
        obj["status"]["parents"] = [each for each in entries if each != "ours"]

    app.edit(APP, {"status": {"parents": ["ours"]}}, subresource="status")
    programs.start(APP, lambda *_: None, finalize=finalize, manages=lambda obj: "off" not in obj.labels, **ADD_ON)
    programs.settle()
    app.edit(APP, {"metadata": {"labels": {"off": "true"}}})
    programs.settle()
    assert (app.get()["status"]["parents"], app.get().finalizers) == (["theirs"], ())


@pytest.mark.parametrize("first_field", ["phase", "other"])
def test_a_save_does_not_hide_a_change_of_the_main_controller(app: App, first_field: str) -> None:
    def reconcile(obj: Json, context: Context) -> None:
        app.edit(APP, {"status": {"phase": "Revoked"}}, subresource="status")
        obj["status"][first_field] = "Probing"
        context.save_status()
        obj["status"]["phase"] = "Verified"

    app.reconcile(reconcile, **ADD_ON)
    assert app.get()["status"]["phase"] == "Revoked"


def test_a_busy_main_controller_loses_no_condition(
    programs: Programs, app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    theirs, send = [{"type": f"Step{number}"} for number in range(7)], OwnerHandle.patch
    unwritten = theirs.copy()

    def overtaken(*arguments: Any, **options: Any) -> None:
        if unwritten:
            conditions = [*app.get().to_dict()["status"]["conditions"], unwritten.pop(0)]
            app.edit(APP, {"status": {"conditions": conditions}}, subresource="status")
        send(*arguments, **options)

    def reconcile(obj: Json, context: Context) -> None:
        if {"type": "Ours"} not in obj["status"]["conditions"]:
            obj["status"]["conditions"].append({"type": "Ours"})

    monkeypatch.setattr(OwnerHandle, "patch", overtaken)
    programs.start(APP, reconcile, **ADD_ON)
    programs.settle()
    programs.settle(1)
    assert app.get().to_dict()["status"]["conditions"] == [*FAILED["conditions"], *theirs, {"type": "Ours"}]


@pytest.mark.parametrize(
    ("before", "meanwhile"),
    [
        ([{"ip": "1.1.1.1"}], [{"ip": "2.2.2.2"}]),
        ([{"type": "IP", "ip": "1.1.1.1"}], [{"type": "IP", "ip": "2.2.2.2"}]),
        ([{"name": "old"}], [{"name": "new"}]),
        ([{"ip": "1.1.1.1"}], None),
    ],
    ids=["no key", "a changed item", "a replaced item", "a removed list"],
)
def test_a_change_of_the_main_controller_is_not_undone_and_the_function_runs_again(
    programs: Programs, app: App, before: list[Json], meanwhile: list[Json] | None
) -> None:
    def reconcile(obj: Json, context: Context) -> None:
        if "ticket" not in obj["status"]:
            obj["status"]["ticket"] = next(tickets)
            app.edit(APP, {"status": {"addresses": meanwhile}}, subresource="status")
        for address in obj["status"].get("addresses", ()):
            address["checked"] = True

    tickets = iter(range(1, 10))
    app.edit(APP, {"status": {"addresses": before}}, subresource="status")
    programs.start(APP, reconcile, predicates=[generation_changed], **ADD_ON)
    programs.settle()
    addresses = {"addresses": [each | {"checked": True} for each in meanwhile]} if meanwhile else {}
    assert app.get().to_dict()["status"] == FAILED | {"ticket": 1} | addresses


@pytest.mark.parametrize(
    ("add_on", "state"), [(True, NO_STATE), (False, ObjectState("False", "ReconcileFailed", False))]
)
def test_only_our_own_conditions_count_in_the_metrics(app: App, add_on: bool, state: ObjectState) -> None:
    def setup(manager: Manager) -> None:
        manager.reconciler(APP, nothing, add_on=add_on, report_status=False)

    with running_manager(setup, app.client) as manager:
        eventually(lambda: [*object_states(manager.controllers()[0])[0]] == [state])


def test_the_finalizers_of_the_main_controller_cause_no_advice_to_remove_them(
    programs: Programs, app: App, caplog: pytest.LogCaptureFixture
) -> None:
    app.edit(APP, {"metadata": {"finalizers": ["example.com/main"]}})
    app.client.resource(APP).delete(app.key)
    app.reconcile(nothing, finalize=nothing, **ADD_ON)
    assert "former_finalizers" not in caplog.text


# The children


@pytest.mark.parametrize(
    "metadata",
    [
        {},
        {"labels": {CONTROLLER: "platform"}},
        {"annotations": {CONTROLLER: "platform", OWNER: "default/parent"}},
        {"annotations": {f"{COMPLETED}extra": "{}"}},
    ],
    ids=["plain", "inherited label", "inherited annotations", "inherited record"],
)
def test_a_child_of_the_main_controller_is_a_conflict(app: App, metadata: Json) -> None:
    theirs = child_of_main_controller(app, SECRET, **metadata)
    with pytest.raises(OwnershipConflict, match="by another controller: give the child another name"):
        app.reconcile(naming([child(SECRET)]), SECRET, **ADD_ON)
    assert app.get(SECRET).resource_version == theirs.resource_version


@pytest.mark.parametrize("metadata", [{"labels": {CONTROLLER: "extra"}}, {"annotations": {OWNER: "default/a"}}])
def test_a_label_or_an_annotation_makes_an_object_a_child(app: App, metadata: Json) -> None:
    child_of_main_controller(app, **metadata)
    app.reconcile(naming([child(MAP, data={"new": "value"})]), MAP, **ADD_ON)
    assert app.get(MAP)["data"] == {"new": "value"}


@pytest.mark.parametrize("adopt", [False, "controlled", True])
def test_a_child_of_the_main_controller_is_neither_listed_nor_pruned(app: App, adopt: object) -> None:
    def keep_all(_: object, context: Context) -> None:
        context.apply_children([*context.children(MAP), child(MAP, "ours")])

    theirs = child_of_main_controller(app)
    for patch, function in (OPT_IN, keep_all), (OPT_IN, naming([child(MAP, "other")])), (OPT_OUT, nothing):
        app.edit(APP, patch)
        app.reconcile(function, MAP, adopt=adopt, **FILTERED)
    assert [each.resource_version for each in app.client.resource(MAP).list()] == [theirs.resource_version]


@pytest.mark.parametrize("adopt", ["controlled", True])
def test_adopt_takes_what_is_declared(app: App, adopt: object) -> None:
    old = child_of_main_controller(app)
    app.reconcile(naming([child(MAP, data={"new": "value"})]), MAP, adopt=adopt, **ADD_ON)
    assert (app.get(MAP).uid, app.get(MAP)["data"]) == (old.uid, {"new": "value"})


@pytest.mark.parametrize(
    ("children", "options"), [([child(ROLE)], {}), ([], {"finalize": nothing})], ids=["outside child", "finalize"]
)
def test_a_finalizer_is_added_only_on_demand_and_removed_at_the_opt_out(
    app: App, children: list[Json], options: Json
) -> None:
    app.edit(APP, OPT_IN)
    app.reconcile(naming([child(MAP)]), MAP, ROLE, **FILTERED)
    assert not app.get().finalizers
    for patch, finalizers in (OPT_IN, ["pysedna.io/extra"]), (OPT_OUT, []):
        app.edit(APP, patch)
        app.reconcile(naming(children), MAP, ROLE, **FILTERED, **options)
        assert [*app.get().finalizers] == finalizers
    assert (app.get()["status"], [*app.client.resource(ROLE).list()]) == (FAILED, [])


# An opt-out without a finalizer


@pytest.mark.parametrize("is_down", [False, True], ids=["running", "down"])
def test_an_opt_out_prunes_the_children(programs: Programs, app: App, is_down: bool) -> None:
    forgotten: list[ObjectKey] = []
    options = FILTERED | {"owns": [MAP], "predicates": [generation_changed], "forget": forgotten.append}
    app.edit(APP, OPT_IN)
    app.reconcile(naming([child(MAP)]), MAP, **FILTERED)
    if is_down:
        app.edit(APP, OPT_OUT)
    programs.start(APP, naming([child(MAP)]), **options)
    programs.settle()
    before = app.edit(APP, OPT_OUT)
    programs.settle()
    assert (app.get(MAP), {*forgotten}, app.get().resource_version) == (None, {app.key}, before.resource_version)


def test_an_opt_out_removes_the_record_of_a_job_that_is_gone(app: App) -> None:
    app.edit(APP, OPT_IN)
    app.reconcile(naming([job()]), JOB, **FILTERED)
    app.edit(JOB, COMPLETE, subresource="status")
    app.reconcile(naming([job()]), JOB, **FILTERED)
    app.client.resource(JOB).delete(app.key, propagation="Background")
    for patch in OPT_OUT, OPT_IN:
        app.edit(APP, patch)
        app.reconcile(naming([job()]), JOB, **FILTERED)
    assert app.get(JOB)


@pytest.mark.parametrize("add_on", [False, True])
def test_an_opt_out_keeps_a_generated_secret_and_removes_its_record(app: App, add_on: bool) -> None:
    for patch in OPT_IN, OPT_OUT:
        app.edit(APP, patch)
        app.reconcile(naming([child(SECRET)]), Owns(SECRET, update=False), manages=has_label, add_on=add_on)
        assert bool(app.get().annotations) == (patch is OPT_IN)
    assert app.get(SECRET)


def test_a_child_that_was_marked_to_be_kept_before_the_opt_out_loses_its_reference(app: App) -> None:
    app.edit(APP, OPT_IN)
    app.reconcile(naming([child(MAP)]), MAP, **FILTERED)
    app.edit(MAP, {"metadata": {"annotations": {"pysedna.io/keep": "true"}}})
    app.edit(APP, OPT_OUT)
    app.reconcile(nothing, MAP, **FILTERED)
    assert not app.get(MAP).owner_references


def test_a_pause_delays_the_cleanup(programs: Programs, app: App) -> None:
    app.edit(APP, OPT_IN)
    programs.start(APP, naming([child(MAP)]), owns=[MAP], **FILTERED)
    for patch in OPT_IN, {"metadata": {"annotations": {PAUSED: "true"}}}, OPT_OUT:
        app.edit(APP, patch)
        programs.settle()
    assert app.get(MAP)
    app.edit(APP, {"metadata": {"annotations": None}})
    programs.settle()
    assert not app.get(MAP)


def test_a_damaged_record_causes_no_loop(programs: Programs, app: App) -> None:
    app.edit(APP, {"metadata": {"annotations": {f"{COMPLETED}extra": "damaged"}}})
    programs.start(APP, naming([job()]), owns=[JOB], **FILTERED)
    assert programs.settle() <= 2
    assert programs.settle(60) == 0


def test_the_log_names_the_upgrade_step_once_for_a_finalizer_that_may_not_be_removed(programs, app, caplog):
    app.edit(APP, {"metadata": {"finalizers": ["pysedna.io/extra"]}})
    app.client.resource(APP).delete(app.key)
    app.client.fail_next("patch", "App", ForbiddenError("cannot patch"), times=3)
    programs.start(APP, nothing, **FILTERED)
    for _ in range(5):
        programs.settle(60)
    assert caplog.text.count("Remove the operator's finalizer") == 1
    assert app.get() is None


def test_an_orphaning_deletion_after_an_opt_out_keeps_the_children(app: App) -> None:
    app.edit(APP, OPT_IN)
    app.reconcile(naming([child(MAP)]), MAP, **FILTERED)
    app.edit(APP, OPT_OUT)
    app.client.resource(APP).delete(app.key, propagation="Orphan")
    app.reconcile(nothing, MAP, **FILTERED)
    assert app.get(MAP)


# Tools


def test_a_preview_shows_what_an_opt_out_deletes(app: App) -> None:
    app.edit(APP, OPT_IN)
    app.reconcile(naming([child(MAP)]), MAP, **FILTERED)
    app.edit(APP, OPT_OUT)
    result = preview(lambda manager: manager.reconciler(APP, nothing, owns=[MAP], **FILTERED), app.client)
    assert [(change.action, change.kind) for change in result.changes] == [("change", "App"), ("delete", "ConfigMap")]


def test_a_preview_does_not_take_the_main_controller_for_a_former_name(app: App) -> None:
    app.reconcile(naming([child(MAP)]), MAP, name="main")
    dry_run = DryRun()
    manager = Manager(app.client.wrap(dry_run.wrap), name="test", http=None)
    manager.reconciler(APP, naming([child(MAP, "ours")]), owns=[MAP], **ADD_ON)
    runner = Runner(manager, dry_run, lifespans=False)
    with runner.targets() as targets:
        assert runner.other_names(targets) == []


@pytest.mark.slow
@pytest.mark.parametrize("opts_out", [True, False], ids=["opt-out", "no longer desired"])
def test_an_add_on_for_services_converges_although_an_edit_leaves_a_secret(opts_out: bool) -> None:
    def has_tls(service: Any) -> bool:
        return bool(service["spec"]["ports"][0]["port"] == 443)

    def reconcile(service: Json, context: Context) -> None:
        children = [child(SECRET, stringData={"key": secrets.token_hex()}), child(MAP)]
        context.apply_children(children if has_tls(service) else [])

    def setup(manager: Manager) -> None:
        owns = [Owns(SECRET, update=False), Owns(MAP)]
        manager.reconciler(SERVICE, reconcile, owns=owns, manages=has_tls if opts_out else None)

    assert_converges(setup, child(SERVICE, spec={"ports": [{"port": 443}]}))


def test_the_children_of_a_pod_stay_until_its_grace_period_has_ended(programs: Programs) -> None:
    pods, maps = programs.client.resource("v1", "Pod"), programs.client.resource(MAP)
    role = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "a"}}
    spec = {"nodeName": "n", "containers": [{"name": "c", "image": "i"}]}
    pods.create({"metadata": {"namespace": "default", "name": "a"}, "spec": spec})
    owns = [MAP, kind_of((role["apiVersion"], role["kind"]))]
    programs.start(("v1", "Pod"), naming([child(MAP), role]), owns=owns, predicates=[lambda e: not e.old], add_on=True)
    programs.settle()
    pods.delete("default/a", grace_period=3600)
    programs.settle(1)
    assert programs.client.resource(owns[1]).list().items
    assert maps.get("default/a")
    pods.delete("default/a", grace_period=0)  # as the kubelet does
    programs.settle(1)
    assert not programs.client.resource(owns[1]).list().items
    assert not pods.list().items
