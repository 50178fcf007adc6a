"""`reconcile_once` runs a reconciler against a fake client."""

from typing import Any

import pytest

from pysedna.controller import Context, Manager, Owns, Result
from pysedna.testing import FakeClient, reconcile_once

MAP, SECRET = ("v1", "ConfigMap"), ("v1", "Secret")


async def reconcile(owner: dict[str, Any], context: Context) -> Result:
    await context.apply_children_async([{"apiVersion": "v1", "kind": "Secret", "metadata": owner["data"]}])
    return Result(requeue_after=1)


def add_reconciler(manager: Manager) -> None:
    manager.reconciler(MAP, reconcile, owns=[SECRET, Owns(("example.com/v1", "Missing"), optional=True)])


@pytest.fixture
def client() -> FakeClient:
    return FakeClient({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "default"}})


def test_children_are_applied_and_pruned(client: FakeClient) -> None:
    for name in ("first", "second"):
        client.resource(MAP).patch("default/a", {"data": {"name": name}})
        assert reconcile_once(add_reconciler, client, "default/a") == Result(requeue_after=1)
        assert [secret.name for secret in client.stored(*SECRET)] == [name]


def test_the_exception_of_the_reconcile_is_raised(client: FakeClient) -> None:
    with pytest.raises(KeyError, match="data"):
        reconcile_once(add_reconciler, client, "default/a")


def test_cascade_is_rejected_for_an_object_that_is_not_being_deleted(client: FakeClient) -> None:
    with pytest.raises(ValueError, match="ConfigMap default/a is not being deleted"):
        reconcile_once(add_reconciler, client, "default/a", cascade=True)


def test_cascade_is_rejected_for_a_plain_controller(client: FakeClient) -> None:
    with pytest.raises(ValueError, match=r"needs a controller of manager\.reconciler, which plain is not"):
        reconcile_once(lambda manager: manager.controller("plain", MAP, lambda *_: None), client, "a/a", cascade=True)


def test_an_unknown_controller_is_refused(client: FakeClient) -> None:
    with pytest.raises(ValueError, match=r"one of \['test.configmap'\], not 'other'"):
        reconcile_once(add_reconciler, client, "default/a", name="other")
