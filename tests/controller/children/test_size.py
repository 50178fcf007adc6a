"""The number of children changes neither what the engine does, nor the work per child."""

from typing import Any

import pytest

from informers import ForbiddenError, Object, ObjectKey
from pysedna.controller import Owns, TemporaryError
from pysedna.controller.children.model import desired
from pysedna.controller.children.model.failed_write import Request
from pysedna.controller.children.model.result import Children, Outcome
from pysedna.controller.children.model.tracking import ChildId, Owner
from pysedna.controller.children.rules.plan import CHANGED, Write
from pysedna.controller.children.state.retries import Retries
from pysedna.controller.children.state.throttling import ROUNDS, WriteThrottle
from pysedna.controller.loop.client.request_pool import one_by_one
from pysedna.testing import FakeClient
from tests.controller.children.apps import APP, MAP, POD, App, child, pod_spec
from workqueue.testing import FakeClock

OWNER = Owner(Object.from_dict({"metadata": {"name": "a", "resourceVersion": "2"}}), "test")


def ids(count: int) -> list[ChildId]:
    return [ChildId("", "ConfigMap", ObjectKey("default", str(number))) for number in range(count)]


def test_any_number_of_children_are_slowed_down_until_they_are_gone() -> None:
    throttle, children, write = WriteThrottle(FakeClock()), ids(2100), Write("apply", {}, "updated", CHANGED)
    for each in children * ROUNDS:
        throttle.count(OWNER, each, write)
    assert all(throttle.delay(OWNER, each, write) for each in children)
    throttle.retain(children[:1])
    assert [each for each in children if throttle.delay(OWNER, each, write)] == children[:1]


@pytest.mark.slow
def test_any_number_of_refused_writes_wait_until_their_children_are_gone() -> None:
    def refuse() -> None:
        raise TemporaryError("no")

    retries, children = Retries(FakeClock()), ids(16400)
    requests: list[Request] = [("create", each) for each in children]
    retries.send_unless_in_backoff(OWNER, dict.fromkeys(requests, refuse), one_by_one)
    assert all(retries.delay(OWNER, request) for request in requests)
    retries.retain(children[:1])
    assert [request for request in requests if retries.failed_write(OWNER, request)] == requests[:1]


def test_looking_up_each_child_walks_through_them_once(monkeypatch: pytest.MonkeyPatch) -> None:
    children = Children([Outcome(each, Owns(MAP), Object.from_dict(child(MAP, each.key.name))) for each in ids(3)])
    walks: list[Children] = []
    iterate = Children.__iter__
    monkeypatch.setattr(Children, "__iter__", lambda self: walks.append(self) or iterate(self))  # type: ignore[func-returns-value]
    assert [children[MAP, name].name for name in "012"] == [*"012"]
    assert len(walks) == 1


def test_a_child_is_searched_for_references_once_however_many_others_fail(monkeypatch: pytest.MonkeyPatch) -> None:
    def names(value: Any) -> list[str]:
        searched.append(value)
        return []

    searched: list[Any] = []
    client = FakeClient(kinds=[APP])
    client.fail_next("patch", "ConfigMap", ForbiddenError("no"), times=5)
    monkeypatch.setattr(desired, "_names", names)
    with pytest.raises(ForbiddenError):
        App(client).apply([*(child(MAP, name) for name in "abcde"), child(POD, spec=pod_spec())])
    assert searched.count(pod_spec()) == 1
