"""`Context.update_status` computes a status again after a conflict, instead of merging it."""

from typing import Any

import pytest

from informers import ConflictError
from pysedna.controller import Cancelled, Context
from pysedna.testing import FakeClient
from tests.controller.children.apps import APP, App, Json


@pytest.fixture
def client() -> FakeClient:
    return FakeClient(kinds=[APP])


@pytest.fixture
def app(client: FakeClient) -> App:
    return App(client)


def count(latest: Json) -> None:
    latest["status"]["count"] = latest["status"].get("count", 0) + 1


def test_the_status_is_computed_again_from_that_of_a_faster_writer(app: App) -> None:
    def reconcile(_: Json, context: Context) -> None:
        app.edit(APP, {"status": {"count": 5, "theirs": "kept"}}, subresource="status")
        assert context.update_status(count)

    app.reconcile(reconcile, report_status=False)
    assert app.get().to_dict()["status"] == {"count": 6, "theirs": "kept"}


def test_an_unchanged_status_is_not_written(app: App, client: FakeClient) -> None:
    def reconcile(_: Json, context: Context) -> None:
        assert not context.update_status(lambda latest: None)

    client.clear_actions()
    app.reconcile(reconcile, report_status=False)
    assert not client.writes


@pytest.mark.parametrize("how", ["edited", "gone", "replaced", "leaving"])
def test_the_status_of_an_older_object_is_dropped(app: App, client: FakeClient, how: str) -> None:
    def reconcile(_: Json, context: Context) -> None:
        if how == "edited":
            app.edit(APP, {"spec": {"size": 2}})
        else:
            client.resource(APP).delete(app.key, propagation="Foreground" if how == "leaving" else None)
        if how == "replaced":
            App(client)
        context.update_status(count)

    with pytest.raises(Cancelled):
        app.reconcile(reconcile, report_status=False)
    assert all("status" not in obj for obj in client.stored(*APP))


def test_conflicts_without_end_fail_the_reconcile(app: App, client: FakeClient) -> None:
    def reconcile(_: Any, context: Context) -> None:
        context.update_status(count)

    client.fail_next("patch", "App", ConflictError("busy"), times=99)
    with pytest.raises(ConflictError):
        app.reconcile(reconcile, report_status=False)
