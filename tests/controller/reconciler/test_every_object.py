"""`every_object` together with `manages`: which objects an event of the watch queues."""

from typing import Any

import pytest

from informers import Object
from pysedna.controller import Watch, every_object
from tests.controller.children.apps import APP, MAP, App, child, naming
from tests.controller.children.program import Programs

SECRET = ("v1", "Secret")
WATCHES = [Watch(SECRET, every_object)]


@pytest.fixture
def app(programs: Programs) -> App:
    return App(programs.client)


def trigger(programs: Programs) -> int:
    """Cause an event of the watch, and return the number of reconciles that follow."""
    programs.client.resource(SECRET).create({"metadata": {"generateName": "trigger-", "namespace": "other"}})
    return programs.settle()


@pytest.mark.parametrize("add_on", [False, True])
def test_only_managed_objects_are_queued(programs: Programs, app: App, add_on: bool) -> None:
    for name in ("b", "c", "d"):
        programs.client.resource(APP).create({"metadata": {"name": name, "namespace": app.key.namespace}})
    programs.start(APP, lambda *_: None, watches=WATCHES, manages=lambda obj: obj.name == "a", add_on=add_on)
    programs.settle()
    assert trigger(programs) == 1


@pytest.mark.parametrize("add_on", [False, True])
def test_an_object_is_queued_until_the_cleanup_after_its_opt_out(programs: Programs, app: App, add_on: bool) -> None:
    chosen: set[str] = set()  # changes without an event of the object
    options: dict[str, Any] = {"owns": [MAP], "watches": WATCHES, "add_on": add_on}
    programs.start(APP, naming([child(MAP)]), manages=lambda obj: obj.name in chosen, **options)
    programs.settle()
    chosen.add("a")
    trigger(programs)
    assert app.get(MAP)
    chosen.clear()
    trigger(programs)
    assert (app.get(MAP), [*app.get().finalizers]) == (None, [])
    assert trigger(programs) == 0


@pytest.mark.parametrize("add_on", [False, True], ids=["our finalizer", "only children"])
def test_an_excluded_object_is_queued_for_what_an_earlier_process_has_left(
    programs: Programs, app: App, add_on: bool
) -> None:
    chosen, reconcile = {"a"}, naming([child(MAP)])
    options: dict[str, Any] = {"name": "backup", "manages": lambda obj: obj.name in chosen, "add_on": add_on}
    app.reconcile(reconcile, MAP, **options)
    programs.start(APP, reconcile, owns=[MAP], watches=WATCHES, **options)
    programs.discard_queued()
    chosen.clear()
    trigger(programs)
    assert (app.get(MAP), [*app.get().finalizers]) == (None, [])


def test_an_object_that_has_left_nothing_but_state_in_memory_is_forgotten(programs: Programs, app: App) -> None:
    chosen, forgotten = {"a"}, list[object]()
    options: dict[str, Any] = {"watches": WATCHES, "forget": forgotten.append, "add_on": True}
    programs.start(APP, lambda *_: None, manages=lambda obj: obj.name in chosen, **options)
    programs.settle()
    chosen.clear()
    trigger(programs)
    assert forgotten == [app.key]


def test_an_error_in_manages_does_not_hide_the_event_from_other_objects(programs: Programs, app: App) -> None:
    def manages(obj: Object) -> bool:
        return {"a": True}[obj.name]

    programs.client.resource(APP).create({"metadata": {"name": "broken", "namespace": app.key.namespace}})
    seen: list[object] = []
    programs.start(APP, lambda obj, _: seen.append(obj), watches=WATCHES, manages=manages, add_on=True)
    programs.settle()
    seen.clear()
    trigger(programs)
    assert len(seen) == 1
