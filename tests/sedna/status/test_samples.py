"""What the status page knows from before it was opened."""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from informers.errors import ForbiddenError
from informers.objects.timestamps import rfc3339
from informers.record import EventRecord
from pysedna.controller import ControllerStatus
from pysedna.sedna.edge.claims import NodeStatus
from pysedna.sedna.status.manager_view import NodeCache, events_of, server_of
from pysedna.sedna.status.samples import KEPT, Samples
from pysedna.testing import FakeClient
from workqueue import WorkQueue


def status(*, runs: int = 0, failures: int = 0, seconds: float = 0.0, waiting: int = 0) -> ControllerStatus:
    queue = WorkQueue[int]("q")
    for item in range(waiting):
        queue.add(item)
    return ControllerStatus("jobs", 2, 0, runs, failures, seconds, "ConflictError: changed", queue.statistics())


def test_the_load_of_a_controller_is_that_of_the_last_minutes() -> None:
    samples = Samples()
    samples.add(status(runs=100, failures=9, seconds=50.0))
    for _ in range(KEPT - 1):
        samples.add(status(runs=100, failures=9, seconds=50.0, waiting=3))
    load = samples.load("Job", status(runs=110, failures=10, seconds=50.2, waiting=1))
    assert (load.queue, load.retries, load.run) == (1, 1, 0.02)
    assert load.history == (0, *[3] * (KEPT - 1))


def test_since_returns_the_time_when_a_value_was_first_seen() -> None:
    samples = Samples()
    assert [samples.since("leader", name, at) for name, at in (("a", 1), ("a", 2), ("b", 3), ("b", 4))] == [
        rfc3339(at) for at in (1, 1, 3, 3)
    ]


def test_a_failure_that_recurs_is_dated_when_it_came_back() -> None:
    def cache(failure: str, age: float | None = None) -> Any:
        source = SimpleNamespace(source="pods", failure=failure, failing_age=age, last_error=failure)
        return SimpleNamespace(name="v1 Pod", synced=True, sources=[source])

    samples = Samples()
    for now, seen in ((100, cache("forbidden", 1.0)), (200, cache("")), (300, cache("forbidden", 2.0))):
        server = server_of([seen], samples, now)
    assert [failure.since for failure in server.unreadable] == [rfc3339(298)]


def test_the_link_status_of_an_edge_node_has_a_start_time_and_is_dropped_with_the_node() -> None:
    samples = Samples()
    samples.links({"e": NodeStatus(True, 0)}, 1.0)
    cut = samples.links({"e": NodeStatus(False, 2)}, 5.0)
    assert (cut["e"].connected, cut["e"].since, cut["e"].waiting) == (False, rfc3339(5), 2)
    assert samples.links({}, 6.0) == {}
    assert samples.links({"e": NodeStatus(False, 2)}, 9.0)["e"].since == rfc3339(9)


def said(name: str, message: str, uid: str = "1") -> EventRecord:
    involved = ("kind", "Job"), ("name", name), ("namespace", "ns"), ("uid", uid)
    return EventRecord("c", involved, "Normal", "Said", message)


def test_a_job_that_was_created_again_does_not_inherit_events() -> None:
    events = events_of([(1.0, said("a", "x", uid="1")), (2.0, said("a", "x", uid="2"))], {"Job/ns/a": "2"})
    assert [(event.job, event.message) for event in events] == [("Job/ns/a", "x"), ("", "An earlier Job ns/a: x")]


def test_events_are_listed_once_with_a_count_and_the_newest_first() -> None:
    happened = [(1.0, said("a", "x")), (2.0, said("gone", "y")), (3.0, said("a", "x"))]
    first, second = events_of(happened, {"Job/ns/a": "1"})
    assert (first.time, first.job, first.message, first.count) == (rfc3339(3), "Job/ns/a", "x", 2)
    assert (second.job, second.message) == ("", "Job ns/gone: y")


def test_nodes_are_watched_from_the_first_reading_until_the_stop(living_threads: Callable[[], list[str]]) -> None:
    client: Any = FakeClient({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}})
    nodes = NodeCache(client)
    assert living_threads() == []
    for _ in range(2):
        assert [node.name for node in nodes.list()] == ["a"]
        assert living_threads() != []
        nodes.stop()
        assert living_threads() == []


def test_without_permission_there_are_no_nodes() -> None:
    client: Any = FakeClient({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}})
    client.fail_next("*", "Node", ForbiddenError("no"), times=1000)
    nodes = NodeCache(client)
    assert nodes.list() == []
    nodes.stop()
