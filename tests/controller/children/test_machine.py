"""Two operators on a cluster in which anything may happen in any order, without threads.

The model notes for which App and by which program each object was last written. It never reads the tracking
annotations. Each change on the server is judged when it happens, and the whole cluster when the operators have
converged.
"""

import json
import math
import os
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from typing import Any

import pytest
import time_machine
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from informers import AlreadyExistsError, ObjectKey, Resource, ServiceUnavailableError
from informers.rest.request import Request
from pysedna.controller import Controller
from pysedna.controller.loop.client.request_pool import one_by_one
from pysedna.testing.apiserver.store import Event
from pysedna.testing.convergence.connection import Connection, Crash
from pysedna.testing.convergence.manager_process import ManagerProcess
from pysedna.testing.convergence.scenario import Scenario, StepRecord
from pysedna.testing.convergence.world import SimulatedClock, World
from tests.controller.children.programs import APP, KINDS, LINES, Json, Program, definition, name_of, settings_of

EXAMPLES = int(os.environ.get("CHILDREN_EXAMPLES", "30"))
PARTS = [part for part in KINDS if part != "report"]
NOT_PRUNED = ("password", "data", "kept")
EDITS: dict[str, Json] = {
    "label": {"metadata": {"labels": {"pysedna.io/controller": None}}},
    "reference": {"metadata": {"ownerReferences": None}},
    "reset": {"metadata": {"managedFields": [{}]}},
}

namespaces = st.sampled_from(["one", "two"])
names = st.sampled_from(["shop", "shop", "audit"])
indexes = st.integers(0, 15)
specs = st.fixed_dictionaries(
    {
        "parts": st.sets(st.sampled_from(PARTS)).map(lambda omitted: [part for part in PARTS if part not in omitted]),
        "revision": st.integers(1, 2),
        "token": st.booleans(),
    }
)
# The fifth attempt to write a status is unconditional, so it may replace a condition that is written at that moment.
faults = st.one_of(
    st.tuples(st.sampled_from(["return", "raise"]), st.integers(0, LINES - 1)),
    st.tuples(st.sampled_from(["crash", "unavailable"]), st.integers(1, 12)),
    st.tuples(st.just("other writer"), st.integers(1, 4)),
)


@dataclass(frozen=True)
class Origin:
    """For what an object was written. `edited` means that a user has since removed its label or owner reference."""

    owner: str
    program: str
    part: str
    key: ObjectKey
    edited: bool = False


def key_of(obj: Json) -> ObjectKey:
    return ObjectKey(obj["metadata"].get("namespace", ""), obj["metadata"]["name"])


def uid_of(obj: Json) -> str:
    return str(obj["metadata"]["uid"])


def is_deleted(obj: Json) -> bool:
    return "deletionTimestamp" in obj["metadata"]


def is_part(obj: Json, app: Json, part: str) -> bool:
    return (obj["kind"], key_of(obj)) == (KINDS[part][1], name_of(app, part))


def owners_of(obj: Json) -> list[str]:
    return [reference["uid"] for reference in obj["metadata"].get("ownerReferences", ())]


def settings_in(child: Json) -> object:
    if child["kind"] == "Deployment":
        return {each["name"]: each["value"] for each in child["spec"]["template"]["spec"]["containers"][0]["env"]}
    return child.get("spec") or child.get("data")


def conditions_of(app: Json) -> Json:
    return {condition["type"]: condition for condition in app.get("status", {}).get("conditions", ())}


class Cluster(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.stack = ExitStack()
        self.clock = SimulatedClock(self.stack.enter_context(time_machine.travel(1e9, tick=False)).shift)
        self.scenario = Scenario(print, kinds=[definition("App"), definition("Widget")])
        self.world = World(self.scenario, self.clock, [StepRecord("")])
        self.world.server.listeners.append(self.observe)
        self.programs: dict[str, Program] = {}
        self.processes: dict[str, ManagerProcess] = {}
        self.objects: dict[str, Json] = {}  # by uid
        self.origins: dict[str, Origin] = {}  # by uid
        self.endings: dict[str, str] = {}  # how each App was deleted, by uid
        self.excused: set[str] = set()  # Apps whose edited children have passed to another one
        self.doubtful: set[str] = set()  # Apps of which an operator cannot know whether their deletion cascades
        self.late: set[str] = set()  # children that a stale cache has led a program to create for a deleted App
        self.saved: list[tuple[Json, Origin | None]] = []
        self.restoring: list[Callable[[], None]] = []
        self.actor: Program | str = "user"
        self.fault: tuple[str, int] | None = None
        self.writes = 0
        self.violations: list[str] = []

    def teardown(self) -> None:
        try:
            if not self.violations:
                self.come_to_rest()
            self.rules_hold()
        finally:
            for process in self.processes.values():
                process.close()
            self.stack.close()

    # What users do

    @initialize(spec=specs, adopt=st.booleans())
    def install(self, spec: Json, adopt: bool) -> None:
        self.start(Program("shop", adopt=adopt))
        self.apply("one", spec)
        self.come_to_rest()
        self.back_up()

    @rule(namespace=namespaces, spec=specs)
    def apply(self, namespace: str, spec: Json) -> None:
        """The App is the child of a third operator, so its own children must not inherit its tracking annotations."""
        tracking = {"pysedna.io/controller": "third"}
        metadata = {"name": "a", "namespace": namespace, "labels": {"app": "a"} | tracking, "annotations": tracking}
        try:
            self.resource(APP).create({"metadata": metadata, "spec": spec})
        except AlreadyExistsError:
            self.resource(APP).patch(f"{namespace}/a", {"spec": spec})

    @rule(index=indexes, how=st.sampled_from(["Orphan", "Orphan", "Background", "Foreground"]))
    def delete(self, index: int, how: Any) -> None:
        for app in self.pick(index, apps=True):
            self.endings[uid_of(app)] = how
            self.resource(APP).delete(key_of(app), propagation=how)
            self.collect_garbage()

    @rule(index=st.none() | indexes, what=st.sampled_from(["content", *EDITS, "delete"]))
    def edit(self, index: int | None, what: str) -> None:
        for child in self.pick(index, apps=False):
            resource, origin = self.resource(child), self.origins.get(uid_of(child))
            if what == "delete":
                resource.delete(key_of(child))
            elif what != "content":
                resource.patch(key_of(child), EDITS[what], field_manager="kubectl-edit")
                if origin and what != "reset":
                    self.origins[uid_of(child)] = replace(origin, edited=True)
            elif section := {"ConfigMap": "data", "Widget": "spec"}.get(child["kind"]):
                resource.patch(key_of(child), {section: {"revision": "edited"}}, field_manager="kubectl-edit")
        self.collect_garbage()

    @rule()
    def reset_managed_fields(self) -> None:
        self.edit(None, "reset")

    @rule(index=indexes, elsewhere=st.booleans())
    def copy(self, index: int, elsewhere: bool) -> None:
        """The copy keeps the tracking annotations. In the same namespace, it also keeps the owner reference."""
        for child in self.pick(index, apps=False):
            key = key_of(child)
            key = ObjectKey("two", key.name) if elsewhere and key.namespace else ObjectKey(key.namespace, "copy")
            self.create_from(child, None, key, references=key.name == "copy", managed_fields=False)

    @rule(index=indexes)
    def derive(self, index: int) -> None:
        """Some controllers pass the name, labels and annotations of an object on to one of another kind."""
        for child in self.pick(index, apps=False):
            if child["kind"] != "ConfigMap" and key_of(child).namespace:
                derived = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": child["metadata"]}
                self.create_from(derived, None, key_of(child), references=False, managed_fields=False)

    @rule()
    def back_up(self) -> None:
        objects = [obj for obj in self.objects.values() if key_of(obj).namespace != "two" and not is_deleted(obj)]
        self.saved = [(self.resource(obj).get(key_of(obj)).to_dict(), self.origins.get(uid_of(obj))) for obj in objects]

    @rule(namespace=namespaces, disaster=st.booleans(), managed_fields=st.booleans(), owner_at=indexes, at_once=indexes)
    def restore(self, namespace: str, disaster: bool, managed_fields: bool, owner_at: int, at_once: int) -> None:
        """As Velero does: new uids, no owner references, no status. Objects that exist are skipped."""
        self.clock.advance(60)
        if disaster:
            self.lose_everything()
        order = [each for each in self.saved if each[0]["kind"] != "App"]
        order[owner_at:owner_at] = [each for each in self.saved if each[0]["kind"] == "App"]

        def step(obj: Json, origin: Origin | None) -> Callable[[], None]:
            key = ObjectKey(key_of(obj).namespace and namespace, key_of(obj).name)
            return lambda: self.create_from(obj, origin, key, references=False, managed_fields=managed_fields)

        self.restoring = [step(*each) for each in order]
        self.continue_restore(at_once)

    @rule(objects=indexes)
    def continue_restore(self, objects: int) -> None:
        for step in self.restoring[:objects]:
            step()
        del self.restoring[:objects]

    @rule(index=indexes)
    def write_status(self, index: int | None) -> None:
        for app in self.pick(index, apps=True):
            note = str(self.world.server.store.version)
            conditions = conditions_of(app) | {"Other": {"type": "Other", "status": "True", "message": note}}
            patch = {"status": {"note": note, "conditions": [*conditions.values()]}}
            self.resource(APP).patch(key_of(app), patch, subresource="status")

    # What happens to the operators

    @rule(
        name=names,
        version=st.sampled_from(["v1", "v2"]),
        widgets=st.sampled_from([("v2",), ("v1", "v2"), ("v2", "v1"), ("v1",), ()]),
        adopt=st.booleans(),
    )
    def install_or_upgrade(self, name: str, version: str, widgets: tuple[str, ...], adopt: bool) -> None:
        self.start(replace(self.programs.get(name, Program(name)), version=version, widgets=widgets, adopt=adopt))

    @rule(name=names, kind=st.sampled_from(["App", "ConfigMap", "Deployment", "ClusterRole"]))
    def let_cache_lag(self, name: str, kind: str) -> None:
        if name in self.processes:
            self.processes[name].connection.lag.setdefault(kind, self.world.server.store.version)

    @rule(name=names, namespace=namespaces, fault=faults)
    def reconcile_with_fault(self, name: str, namespace: str, fault: tuple[str, int]) -> None:
        if process := self.processes.get(name):
            process.controllers[0].queue.add(ObjectKey(namespace, "a"))
            if work := process.take():
                self.reconcile(name, *work, fault)

    @rule(namespace=namespaces, spec=specs, fault=faults)
    def apply_with_fault(self, namespace: str, spec: Json, fault: tuple[str, int]) -> None:
        self.apply(namespace, spec)
        self.reconcile_with_fault("shop", namespace, fault)

    @rule()
    def come_to_rest(self) -> None:
        for process in self.processes.values():
            process.connection.lag.clear()
        for _ in range(100):
            idle = True
            for name in self.programs:
                if work := self.processes[name].take():
                    self.reconcile(name, *work, None)
                    idle = False
            if idle:
                due = min((process.next_due() for process in self.processes.values()), default=math.inf)
                # Two programs that disagree on Ready go on correcting it, every 300 s for each of the two Apps.
                # So the corrections never end, but some of them are at least 150 s apart.
                is_disputed = len(self.programs) > 1 and not any(each.errors for each in self.processes.values())
                if due == math.inf or (is_disputed and due > self.clock.now() + 140):
                    return self.judge_rest()
                self.clock.advance(max(0.0, due - self.clock.now()) + 0.001)
        raise AssertionError(f"no rest: {[process.errors for process in self.processes.values()]}")

    # The rules

    @invariant()
    def rules_hold(self) -> None:
        assert not self.violations, self.violations

    def expect(self, holds: object, obj: Json, otherwise: str) -> None:
        if not holds:
            actor = self.actor.name if isinstance(self.actor, Program) else self.actor
            self.violations.append(f"{obj['kind']} {key_of(obj)} {otherwise} (last writer: {actor})")

    def observe(self, event: Event) -> None:
        new = json.loads(event.stored.raw)
        if new["kind"] not in ("App", *(kind for _, kind in KINDS.values())):
            return
        old, self.objects[uid_of(new)] = self.objects.get(uid_of(new)), new
        if gone := event.type == "DELETED":
            del self.objects[uid_of(new)]
        if self.actor == "user":
            return
        if new["kind"] == "App":
            if isinstance(self.actor, Program) and old:
                self.judge_app(self.actor, old, new, gone=gone)
        elif gone or is_deleted(new):
            if old and not is_deleted(old):
                self.expect(self.may_be_deleted(old), old, "was deleted")
        elif isinstance(self.actor, Program):
            self.judge_child(self.actor, old, new)

    def judge_app(self, program: Program, old: Json, new: Json, *, gone: bool) -> None:
        def of_others(app: Json) -> object:
            status = app.get("status", {})
            fields = {name: status.get(name) for name in ("note", *self.programs) if name != program.name}
            return fields, conditions_of(app).get("Other")

        before, after = ({*app["metadata"].get("finalizers", ())} for app in (old, {"metadata": {}} if gone else new))
        self.expect(before ^ after <= {program.finalizer}, old, "lost the finalizer of another program")
        if program.name == "audit" and before - after:
            self.expect(uid_of(old) in program.finalized, old, "was not finalized")
        self.expect(of_others(old) == of_others(new), old, "lost the status of another writer")

    def judge_child(self, program: Program, old: Json | None, new: Json) -> None:
        app, origin = program.app, self.origins.get(uid_of(new))
        parts = [part for part in program.parts(app) if is_part(new, app, part)] if app else []
        if app is None or not parts:
            self.expect(origin and origin.program == program.name, new, "was written, but is not a child")
            return
        if origin and origin.edited and origin.owner != uid_of(app):
            self.excused.add(origin.owner)
        self.origins[uid_of(new)] = Origin(uid_of(app), program.name, parts[0], key_of(new))
        if old is None and uid_of(app) in self.endings:
            self.late.add(uid_of(new))
        if parts == ["password"] and old:
            self.expect(old["data"] == new["data"], new, "is create-only, but was changed")
        if parts == ["web"]:
            self.expect(
                "pysedna.io" not in json.dumps(new["spec"]), new, "has tracking annotations in its pod template"
            )
            if old and settings_in(old) == settings_of(app):
                self.expect(old["spec"] == new["spec"], new, "was restarted")

    def may_be_deleted(self, child: Json) -> bool:
        origin, program = self.origins.get(uid_of(child)), self.actor
        if origin is None:  # the user has copied an owner reference
            return program == "garbage collector" and key_of(child).name == "copy"
        if origin.part == "kept" or (isinstance(program, Program) and program.name != origin.program):
            return False
        if self.endings.get(origin.owner, "Orphan") != "Orphan":
            return True
        if program == "garbage collector" and uid_of(child) in self.late:  # it is removed before anyone can use it
            return True
        if not isinstance(program, Program) or program.app is None or uid_of(program.app) != origin.owner:
            return False
        # Orphaning does not touch a child without an owner reference, so no precondition can stop its pruning.
        is_unaware = origin.part == "role" and not is_deleted(program.app)
        is_undesired = origin.part not in (*program.parts(program.app), *NOT_PRUNED)
        return is_undesired and (origin.owner not in self.endings or is_unaware)

    def judge_rest(self) -> None:
        for app in [obj for obj in self.objects.values() if obj["kind"] == "App"]:
            self.expect(not is_deleted(app), app, "is stuck in its deletion")
            for program in self.programs.values():
                done = {"phase": "Done", "revision": app["spec"]["revision"]}
                self.expect(app.get("status", {}).get(program.name) == done, app, "is not done")
                for part in program.parts(app):
                    self.judge_desired(app, part)
        edited = self.excused | {origin.owner for origin in self.origins.values() if origin.edited}
        for uid, origin in self.origins.items():
            if uid in self.objects and origin.owner not in edited:
                self.judge_if_surplus(self.objects[uid], origin)

    def judge_desired(self, app: Json, part: str) -> None:
        found = [obj for obj in self.objects.values() if is_part(obj, app, part)]
        self.expect(found, app, f"has no {part}")
        for child in found:
            self.expect(self.is_child(child, app), child, "was not taken back")
            expected = [] if part in ("kept", "role") else [uid_of(app)]
            self.expect(owners_of(child) == expected, child, f"has the owners {owners_of(child)}")
            self.expect("pysedna.io/controller" in child["metadata"].get("labels", ()), child, "has no label")
            if part not in ("password", "data", "role"):
                self.expect(settings_in(child) == settings_of(app), child, f"has {settings_in(child)}")

    def judge_if_surplus(self, child: Json, origin: Origin) -> None:
        app, program = self.objects.get(origin.owner), self.programs[origin.program]
        if app is None:
            stays = origin.part == "kept" or self.endings[origin.owner] in ("Orphan", "lost")
            stays |= origin.owner in self.doubtful
            self.expect(stays, child, "has outlived its owner")
        elif origin.part in NOT_PRUNED:
            is_left = str(origin.key) in conditions_of(app).get("ChildrenLeft", {}).get("message", "")
            self.expect(is_left != (origin.part in program.parts(app)), child, f"is reported as left: {is_left}")
        elif origin.part != "widget" or program.widgets:
            self.expect(origin.part in program.parts(app), child, "was not pruned")

    # The cluster

    def resource(self, of: Json | tuple[str, str]) -> Resource:
        kind = of if isinstance(of, tuple) else (of["apiVersion"], of["kind"])
        return self.world.client.resource(kind).with_managed_fields()

    def pick(self, index: int | None, *, apps: bool) -> list[Json]:
        """Return one of the Apps or of the other objects, if there is any; all of them for None."""
        found = [obj for obj in self.objects.values() if (obj["kind"] == "App") is apps and not is_deleted(obj)]
        return found if index is None or not found else [found[index % len(found)]]

    def is_child(self, child: Json, app: Json) -> bool:
        return uid_of(child) in self.origins and self.origins[uid_of(child)].owner == uid_of(app)

    def create_from(
        self, obj: Json, origin: Origin | None, key: ObjectKey, *, references: bool, managed_fields: bool
    ) -> None:
        copied = ("labels", "annotations", "finalizers", *["ownerReferences"] * references)
        metadata = {name: value for name, value in obj["metadata"].items() if name in copied}
        body = obj | {"metadata": metadata | {"name": key.name, "namespace": key.namespace}, "status": None}
        with suppress(AlreadyExistsError):
            created = self.resource(obj).create(body, field_manager="velero")
            if not references:  # the object looks like a child that the deletion of its App has orphaned
                apps = [app for app in self.unrecorded_deletions() if key_of(app).namespace == key.namespace]
                self.doubtful.update(map(uid_of, apps))
            if origin and origin.key == key and origin.owner in self.objects:
                self.origins[created.uid] = replace(origin, edited=True)
            if managed_fields and (entries := obj["metadata"].get("managedFields")):
                self.resource(obj).patch(key, {"metadata": {"managedFields": entries}})

    def lose_everything(self) -> None:
        for obj in [*self.objects.values()]:
            self.endings[uid_of(obj)] = "lost"
            self.resource(obj).patch(key_of(obj), {"metadata": {"finalizers": None}})
            if uid_of(obj) in self.objects:
                self.resource(obj).delete(key_of(obj))

    def collect_garbage(self) -> None:
        self.actor = "garbage collector"
        self.world.collect_garbage()
        for obj in [*self.objects.values()]:
            if obj["kind"] == "PersistentVolumeClaim" and is_deleted(obj):
                self.resource(obj).patch(key_of(obj), {"metadata": {"finalizers": None}})
        self.world.collect_garbage()
        self.actor = "user"

    def unrecorded_deletions(self) -> list[Json]:
        """Return the objects that are being deleted, and in which no operator has recorded a cascade yet."""
        return [
            app
            for app in filter(is_deleted, self.objects.values())
            if app["metadata"].get("annotations", {}).get("pysedna.io/deletion") != f"Cascade {uid_of(app)}"
        ]

    def start(self, program: Program) -> None:
        if program.name in self.processes:
            self.processes[program.name].close()
        self.doubtful.update(map(uid_of, self.unrecorded_deletions()))
        scenario, connection = replace(self.scenario, setup=program.setup), Connection(self.world.server, self.write)
        self.programs[program.name] = program
        self.processes[program.name] = ManagerProcess(
            scenario.setup, scenario, connection, self.clock, one_by_one, program.name
        )

    def reconcile(self, name: str, controller: Controller, key: ObjectKey, fault: tuple[str, int] | None) -> None:
        program = self.actor = self.programs[name]
        program.stop = (fault[1], fault[0] == "raise") if fault and fault[0] in ("return", "raise") else None
        program.app, self.fault, self.writes = None, fault, 0
        before = dict(self.objects)
        try:
            self.processes[name].reconcile(controller, key)
        except Crash:
            self.start(program)
        else:
            app, is_reliable = self.programs[name].app, fault is None or fault[0] != "unavailable"
            if app and is_reliable and uid_of(app) in self.objects:
                stored, first = (each[uid_of(app)].get("status", {}).get(name) for each in (self.objects, before))
                lags = "App" in self.processes[name].connection.lag
                self.expect(stored == app["status"].get(name) or (lags and stored == first), app, "lost its status")
        self.collect_garbage()

    def write(self, request: Request) -> bytes:
        self.writes += 1
        if self.fault == ("unavailable", self.writes):
            raise ServiceUnavailableError("the server is shutting down")
        if self.fault and self.fault[0] == "other writer" and self.writes <= self.fault[1]:
            program, self.actor = self.actor, "user"
            self.write_status(None)
            self.actor = program
        response = self.world.server.call(request, None)
        if self.fault == ("crash", self.writes):
            raise Crash
        return response


# This test guards data, so a short run of it is among the fast tests, however long that takes.
@pytest.mark.parametrize(
    "examples", [pytest.param(10, id="short"), pytest.param(EXAMPLES, id="long", marks=pytest.mark.slow)]
)
@pytest.mark.hypothesis
def test_no_order_of_events_loses_a_child_or_a_status(examples: int) -> None:
    run_state_machine_as_test(Cluster, settings=settings(max_examples=examples, stateful_step_count=20))


def test_a_change_that_was_interrupted_after_a_reset_can_be_taken_back() -> None:
    cluster, spec = Cluster(), {"parts": ["config"], "revision": 1, "token": False}
    cluster.install(spec, False)
    cluster.reset_managed_fields()
    cluster.apply_with_fault("one", spec | {"revision": 2}, ("crash", 2))
    cluster.apply("one", spec)
    cluster.teardown()


def test_children_that_were_orphaned_are_not_taken_back_from_a_stale_cache() -> None:
    cluster = Cluster()
    cluster.install({"parts": ["config"], "revision": 1, "token": False}, False)
    cluster.let_cache_lag("shop", "App")
    cluster.delete(0, "Orphan")
    cluster.reconcile_with_fault("shop", "one", ("crash", 1))
    cluster.teardown()


def test_an_orphaning_deletion_keeps_the_children_that_existed_while_a_stale_cache_creates_another() -> None:
    cluster, spec = Cluster(), {"parts": ["data"], "revision": 1, "token": False}
    cluster.install(spec, False)
    cluster.apply("one", spec | {"parts": ["password", "data"]})
    cluster.let_cache_lag("shop", "App")
    cluster.delete(0, "Orphan")
    cluster.reconcile_with_fault("shop", "one", ("other writer", 1))
    cluster.teardown()
    assert [obj["kind"] for obj in cluster.objects.values()] == ["PersistentVolumeClaim"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("target", "fault", "symptom"),
    [
        (
            "children.rules.retention.is_deletable",
            lambda child, owner: True,
            "was deleted|was written, but is not a child|is reported as left",
        ),
        ("children.rules.retention.DATA", (), "was deleted"),
        ("children.rules.fields._inheritable", lambda fields: {}, "token"),
        ("children.model.tracking._is_tracking", lambda name: False, "tracking annotations in its pod template"),
        ("manager.manager.default_name", lambda kind, manager: "shop", "was deleted|finalizer|no rest"),
        ("reconciler.status_writer.rebase", lambda base, ours, theirs: ours, "status of another writer"),
        ("reconciler.status_writer._CHECKED_WRITES", -1, "lost its status|is not done"),
    ],
)
def test_the_machine_finds_a_planted_fault(
    monkeypatch: pytest.MonkeyPatch, target: str, fault: object, symptom: str
) -> None:
    monkeypatch.setattr(f"pysedna.controller.{target}", fault)
    options = settings(
        max_examples=1000, stateful_step_count=20, phases=[Phase.generate], report_multiple_bugs=False, derandomize=True
    )
    with pytest.raises(AssertionError, match=symptom):
        run_state_machine_as_test(Cluster, settings=options)
