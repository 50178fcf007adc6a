"""An object gets the reconcile that it needs, even if the event that should cause it is filtered or never sent."""

from collections.abc import Iterator
from typing import Any

import pytest

from informers import RequestTimeout, SharedInformer
from pysedna.controller import Context, Result, TemporaryError, generation_changed
from pysedna.testing import FakeClient
from tests.controller.children.apps import (
    APP,
    MAP,
    App,
    Json,
    child,
    condition,
    definition,
    naming,
)
from tests.controller.children.program import Programs


@pytest.fixture
def programs() -> Iterator[Programs]:
    with Programs(FakeClient(kinds=[definition()])) as programs:
        yield programs


@pytest.fixture
def app(programs: Programs) -> App:
    return App(programs.client)


@pytest.mark.parametrize(("owns", "predicates"), [([MAP], []), ([], [generation_changed])])
def test_a_failure_is_withdrawn_although_the_cache_does_not_show_it_yet(
    app: App, programs: Programs, owns: Any, predicates: Any
) -> None:
    errors: list[Exception] = []

    def reconcile(_: Json, context: Context) -> Result:
        if errors:
            raise errors.pop()
        if owns:
            context.apply_children([child(MAP)])
        return Result(requeue_after=60)

    programs.start(APP, reconcile, owns=owns, predicates=predicates)
    programs.settle()
    before = condition(app.get())
    errors.append(TemporaryError("not now", delay=1))
    programs.lag["App"] = int(app.get().resource_version)
    programs.client.fail_next("patch", "App", RequestTimeout("no answer"), applied=True)
    programs.settle(60)
    assert condition(app.get())["reason"] == "ReconcileFailed"
    programs.settle(1)
    programs.lag.clear()
    programs.settle()
    assert (condition(app.get()) or {}).get("reason") == (before or {}).get("reason")


def test_a_child_that_comes_and_goes_in_a_burst_of_events_is_created_again(
    app: App, programs: Programs, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(SharedInformer.add_event_handler.__kwdefaults__ or {}, "max_pending", 1)  # two are a burst
    programs.start(APP, naming([child(MAP)]), owns=[MAP])
    programs.lag["ConfigMap"] = 0
    programs.settle()
    programs.client.resource(MAP).delete(app.key)
    programs.lag.clear()
    programs.settle()
    assert app.get(MAP) is not None
