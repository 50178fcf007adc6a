"""The clients of a context: they report writes, and send nothing once the reconcile may not act."""

import asyncio
from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

import pytest

from informers import Client, ObjectKey, ResourceInfo
from leaderelection import NotLeading
from pysedna.controller import Cancelled, Context
from pysedna.controller.loop.attempt import Attempt
from pysedna.testing import FakeClient
from workqueue.testing import FakeClock

KIND, KEY = ("v1", "ConfigMap"), ObjectKey("ns", "a")
STORED = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "ns"}}
CHANGED = {**STORED, "data": {"x": "1"}}
WRITES: dict[str, Callable[..., Any]] = {
    "create": lambda maps, **options: maps.create({"metadata": {"generateName": "b-", "namespace": "ns"}}, **options),
    "replace": lambda maps, **options: maps.replace(CHANGED, unconditional=True, **options),
    "patch": lambda maps, **options: maps.patch(KEY, CHANGED, **options),
    "apply": lambda maps, **options: maps.apply(CHANGED, field_manager="test", **options),
}
REQUESTS: dict[str, Callable[..., Any]] = {
    **WRITES,
    "get": lambda maps: maps.get(KEY),
    "list": lambda maps: maps.list(),
    "delete": lambda maps: maps.delete(KEY),
    "delete_collection": lambda maps: maps.delete_collection(namespace="ns"),
    "wait_until": lambda maps: maps.wait_until(KEY, bool),
}


@pytest.mark.parametrize("method", WRITES)
def test_a_write_is_reported_unless_it_is_a_dry_run(method: str) -> None:
    on_write = Mock()
    maps = Attempt(FakeClient(STORED), on_write=on_write).client.resource(KIND)
    WRITES[method](maps, dry_run=True)
    stored = WRITES[method](maps)
    on_write.assert_called_once_with(KIND, stored.key, stored)


def test_a_deletion_is_reported_unless_it_is_a_dry_run() -> None:
    on_write = Mock()
    maps = Attempt(FakeClient(STORED), on_write=on_write).client.resource(KIND)
    uid = maps.get(KEY).uid
    maps.delete(KEY, dry_run=True)
    maps.delete(KEY, uid=uid)
    on_write.assert_called_once_with(KIND, KEY, None, uid=uid)


@pytest.mark.parametrize("method", REQUESTS)
def test_the_async_client_sends_the_same_request(method: str) -> None:
    blocking, awaited = FakeClient(STORED), FakeClient(STORED)
    REQUESTS[method](blocking.resource(KIND))
    asyncio.run(REQUESTS[method](Context(awaited).async_client.resource(KIND)))
    assert awaited.actions == blocking.actions


@pytest.mark.parametrize("method", [*REQUESTS, "watch", "raw"])
def test_nothing_is_sent_after_the_lease_was_lost(method: str) -> None:
    fake, gate = FakeClient(STORED), Mock()
    client = Context(fake, gate=gate).client
    maps = client.resource(KIND)
    maps.info()
    gate.side_effect = NotLeading("lost")
    requests = {**REQUESTS, "watch": lambda maps: maps.watch(), "raw": lambda _: client.raw("GET", "/version")}
    with pytest.raises(NotLeading):
        requests[method](maps)
    assert not fake.actions


@pytest.mark.parametrize(("timeout", "expected"), [(None, 20), (100, 20), (10, 10)])
def test_a_timeout_is_limited_to_the_time_that_remains(timeout: float | None, expected: float) -> None:
    backend, clock = Mock(), FakeClock()
    backend.resolve.return_value = ResourceInfo(*KIND, "configmaps")
    client = Context(Client(backend), clock=clock, deadline=clock.now() + 20).client
    client.resource(KIND).delete_collection(namespace="ns", timeout=timeout)
    assert expected - 5 < backend.call.call_args.args[1] <= expected


def test_a_watch_ends_at_the_deadline() -> None:
    clock = FakeClock()
    maps = Context(FakeClient(STORED), clock=clock, deadline=clock.now() + 0.01).client.resource(KIND)
    with pytest.raises(Cancelled) as raised, maps.watch() as stream:
        list(stream)
    assert raised.value.timed_out


def test_closing_the_client_leaves_that_of_the_manager_open() -> None:
    client = FakeClient(STORED)
    Context(client).client.close()
    assert client.resource(KIND).get(KEY).name == "a"
