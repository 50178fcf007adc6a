"""An operator that selects its objects by label lets go of an object whose label moves it to another operator."""

from collections.abc import Callable
from typing import Any

import pytest

from informers import ObjectKey
from pysedna.controller import CacheOptions, Context, Owns, generation_changed
from tests.controller.children.apps import APP, JOB, MAP, App, Json, child, job, naming
from tests.controller.children.program import Programs

ROLE = ("rbac.authorization.k8s.io/v1", "ClusterRole")
OURS = CacheOptions(label_selector="!moved")
MOVE = {"metadata": {"labels": {"moved": "true"}}}
BEFORE = [child(MAP, "kept", data={"a": "1"}), child(MAP, "surplus"), job("migrate:1")]
KEPT, SURPLUS, FIRST_JOB = BEFORE
WRITES = {
    "a creation": [*BEFORE, child(MAP, "new")],
    "an update": [child(MAP, "kept", data={"a": "2"}), SURPLUS, FIRST_JOB],
    "a deletion": [KEPT, FIRST_JOB],
    "a replacement": [KEPT, SURPLUS, job("migrate:2")],
}


@pytest.fixture
def app(programs: Programs) -> App:
    return App(programs.client)


def move_unseen(programs: Programs, app: App) -> None:
    programs.lag.setdefault(APP[1], int(app.get().resource_version))
    app.edit(APP, MOVE)


def changes_children(programs: Programs, app: App, desired: list[Json], meanwhile: Callable[[], object]) -> bool:
    """Return whether a reconcile writes any child, if `meanwhile` happens before it applies `desired`."""

    def reconcile(obj: Json, context: Context) -> None:
        if "spec" in obj:
            meanwhile()
            programs.deliver_events()
        context.apply_children(desired if "spec" in obj else BEFORE)

    def versions() -> set[str]:
        return {each.resource_version for kind in (MAP, JOB) for each in app.client.resource(kind).list()}

    programs.start(APP, reconcile, owns=[MAP, Owns(JOB, replace=True)], cache=OURS)
    programs.settle()
    before = versions()
    app.edit(APP, {"spec": {"edited": True}})
    programs.settle()
    return versions() != before


@pytest.mark.parametrize("write", WRITES)
@pytest.mark.parametrize("moves", [False, True], ids=["stays", "moves"])
def test_a_reconcile_writes_children_only_while_its_object_is_in_the_cache(
    programs: Programs, app: App, write: str, moves: bool
) -> None:
    assert changes_children(programs, app, WRITES[write], lambda: moves and app.edit(APP, MOVE)) != moves


@pytest.mark.parametrize("write", ["a deletion", "a replacement"])
def test_no_child_of_a_moved_object_is_deleted_even_if_the_watch_lags(programs: Programs, app: App, write: str) -> None:
    assert not changes_children(programs, app, WRITES[write], lambda: move_unseen(programs, app))


@pytest.mark.parametrize("write", WRITES)
def test_a_reconcile_stays_cancelled_if_its_object_moves_back(programs: Programs, app: App, write: str) -> None:
    def move_there_and_back() -> None:
        app.edit(APP, MOVE)
        programs.deliver_events()
        app.edit(APP, {"metadata": {"labels": None}, "spec": None})

    assert not changes_children(programs, app, WRITES[write], move_there_and_back)


def test_a_moved_object_gets_no_child_that_would_outlive_it_even_if_the_watch_lags(
    programs: Programs, app: App
) -> None:
    def reconcile(obj: Json, context: Context) -> None:
        move_unseen(programs, app)
        context.apply_children([child(ROLE)])

    programs.start(APP, reconcile, owns=[ROLE], finalize=lambda *_: None, cache=OURS)
    programs.settle()
    assert not programs.client.stored(*ROLE)


def test_the_record_of_completed_jobs_on_a_moved_object_is_left_alone(programs: Programs, app: App) -> None:
    def reconcile(obj: Json, context: Context) -> None:
        if "spec" in obj:
            move_unseen(programs, app)
        context.apply_children([] if "spec" in obj else [FIRST_JOB])

    programs.start(APP, reconcile, owns=[JOB], cache=OURS)
    programs.settle()
    app.edit(JOB, {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}, subresource="status")
    programs.settle()
    app.client.resource(JOB).delete(app.key, propagation="Background")
    programs.settle()
    assert (recorded := app.get().annotations)
    app.edit(APP, {"spec": {"edited": True}})
    programs.settle()
    assert app.get().annotations == recorded


def test_the_cleanup_of_a_deleted_object_goes_on_if_the_object_moves(programs: Programs, app: App) -> None:
    def finalize(obj: Json, context: Context) -> None:
        app.edit(APP, MOVE)
        programs.deliver_events()

    programs.start(APP, naming([child(ROLE)]), owns=[ROLE], finalize=finalize, cache=OURS)
    programs.settle()
    assert len(programs.client.stored(*ROLE)) == 1
    app.client.resource(APP).delete(app.key)
    programs.settle()
    assert (app.get(), len(programs.client.stored(*ROLE))) == (None, 0)


def test_an_object_that_opts_out_and_then_moves_is_forgotten_and_keeps_its_new_children(
    programs: Programs, app: App
) -> None:
    forgotten: list[ObjectKey] = []
    options: dict[str, Any] = {"manages": lambda obj: "off" not in obj.labels, "forget": forgotten.append}
    programs.start(APP, naming([child(MAP)]), owns=[MAP], cache=OURS, **options)
    programs.settle()
    again = app.get(MAP).to_dict()
    app.edit(APP, {"metadata": {"labels": {"off": "true"}}})
    programs.settle()
    forgotten.clear()
    app.edit(APP, {"metadata": {"labels": {"off": None, "moved": "true"}}})
    app.client.resource(MAP).create(again | {"metadata": again["metadata"] | {"uid": None, "resourceVersion": None}})
    programs.settle()
    assert app.get(MAP)
    assert app.key in forgotten


@pytest.mark.parametrize("saves_early", [False, True])
def test_a_late_status_makes_the_new_operator_reconcile_again(programs: Programs, app: App, saves_early: bool) -> None:
    def report(obj: Json, context: Context) -> None:
        obj["status"]["version"] = obj.get("spec", {}).get("version")
        context.apply_children([child(MAP, data={"version": str(obj["status"]["version"])})])

    def overtaken(obj: Json, context: Context) -> None:
        if "spec" in obj:
            app.edit(APP, MOVE | {"spec": {"version": 3}})
            other.settle()
            programs.deliver_events()
        if saves_early:
            obj["status"]["version"] = obj.get("spec", {}).get("version")
            context.save_status()
        report(obj, context)

    options: Json = {"name": "shop", "owns": [MAP], "predicates": [generation_changed]}
    with Programs(programs.client) as other:
        programs.start(APP, overtaken, cache=OURS, **options)
        other.start(APP, report, cache=CacheOptions(label_selector="moved"), **options)
        programs.settle()
        app.edit(APP, {"spec": {"version": 2}})
        programs.settle()
        assert app.get()["status"]["observedGeneration"] < app.get().generation
        other.settle()
        other.settle(1)
    assert (app.get()["status"]["version"], app.get()["status"]["observedGeneration"]) == (3, app.get().generation)


def test_a_late_status_that_arrives_during_the_first_reconcile_is_corrected(programs: Programs, app: App) -> None:
    late = [{"status": {"error": "the earlier image cannot be pulled"}}]

    def reconcile(obj: Json, context: Context) -> None:
        obj["status"].pop("error", None)
        if late:
            app.edit(APP, late.pop(), subresource="status")

    programs.start(APP, reconcile, cache=OURS, predicates=[generation_changed])
    assert programs.settle() == 2
    assert "error" not in app.get()["status"]
