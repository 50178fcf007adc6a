"""What clients can make the manager do is rate limited, and a limit loses nothing that counts."""

import asyncio
import json
import logging
from collections import Counter
from types import SimpleNamespace
from typing import Any

import pytest

from informers import ObjectKey
from informers.errors import ConflictError, InternalError
from pysedna.controller import Controller, Manager, TerminalError
from pysedna.sedna.edge import EdgeError, Key, gate, rates
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.edge.identity import Credentials, ServiceAccountTokens
from pysedna.sedna.edge.report_writer import ReportWriter
from pysedna.sedna.edge.stages import put, state
from pysedna.testing import FakeClient
from tests.sedna.jobs.world import DEFINITIONS
from workqueue.testing import FakeClock

API = "sedna.io/v1alpha1"


def test_spending_beyond_the_burst_delays_only_that_key() -> None:
    rate = rates.Rate(2.0, 3)
    assert [rate.spend("a", 0.0) for _ in range(4)] == [0.0, 0.0, 0.0, 0.5]
    assert rate.spend("b", 0.0, 12) == 0.0
    assert [rate.delay("b", now) for now in (0.0, 5.0)] == [5.0, 0.0]


def test_a_flood_of_log_lines_is_counted(monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    times = [0.0] * 100 + [1.0]
    monkeypatch.setattr(rates, "time", SimpleNamespace(monotonic=lambda: times.pop(0)))
    log = rates.LimitedLog(logging.getLogger("flood"))
    for number in range(101):
        log(logging.WARNING, "client %d", number)
    assert caplog.messages[19:] == ["client 19", "client 100 (80 similar lines omitted)"]


def test_wrong_tokens_and_reconnects_cause_few_reviews_and_a_known_node_still_connects(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(gate, "time", SimpleNamespace(monotonic=lambda: 100.0))
    user = {"username": "system:serviceaccount:a:lc", "extra": {"authentication.kubernetes.io/node-name": ["edge-0"]}}

    def review(*_: str, body: bytes, **options: Any) -> str:
        return json.dumps({"status": {"authenticated": b"good" in body, "user": user}})

    client: Any = SimpleNamespace(raw=review)
    entrance = gate.Gate(ServiceAccountTokens(client, "a:lc"))

    async def knock(token: str, addresses: str) -> Counter[float | str]:
        results: Counter[float | str] = Counter()
        for address in addresses:
            try:
                results[await entrance.admit(Credentials("edge-0", token), address)] += 1
            except EdgeError as error:
                results[type(error).__name__] += 1
        return results

    async def play() -> None:
        assert await knock("good", "a") == {90.0: 1}, "the API server may have answered from its cache"
        assert await knock("bad", "a" * 30) == {"Rejected": 20, "RateLimited": 10}
        assert await knock("bad", "bcde" * 10) == {"Rejected": 30, "RateLimited": 10}
        assert await knock("good", "a" * 30) == {90.0: 19, "RateLimited": 11}

    asyncio.run(play())


class Desk:
    """A report writer whose clock stands still. `delays` are those with which it has queued objects."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.client, self.clock = FakeClient(kinds=DEFINITIONS), FakeClock()
        self.writer = ReportWriter(Manager(self.client, name="m", http=None, clock=self.clock))
        self.delays: list[float] = []
        monkeypatch.setattr(Controller, "enqueue", lambda _, key, after: self.delays.append(after))

    def create(self, kind: str, spec: dict[str, Any], **status: Any) -> None:
        resource = self.client.resource(API, kind)
        key = resource.create({"metadata": {"name": "a", "namespace": "default"}, "spec": spec}).key
        resource.patch(key, {"status": status}, subresource="status")

    def report(self, kind: str, name: str = "a", node: str = "edge-0", size: int = 0, **content: Any) -> bool:
        return self.writer.accept(Report(Key(kind.lower(), "default", name), content, size, node))

    def write(self, kind: str) -> Any:
        """Reconcile once, and return the status."""
        context: Any = SimpleNamespace(client=self.client)
        self.writer._write(kind, ObjectKey("default", "a"), context)
        return self.client.stored(API, kind)[0].to_dict()["status"]


@pytest.fixture
def desk(monkeypatch: pytest.MonkeyPatch) -> Desk:
    return Desk(monkeypatch)


def test_a_flood_of_reports_is_written_once_per_second_with_the_latest_value(desk: Desk) -> None:
    desk.create("Dataset", {"nodeName": "edge-0"}, numberOfSamples=0)
    for number in range(1, 21):
        desk.report("Dataset", numberOfSamples=number)
        assert desk.write("Dataset")["numberOfSamples"] == min(number, 5)
    desk.clock.advance(1.0)
    assert desk.write("Dataset")["numberOfSamples"] == 20


def test_a_conflict_with_another_writer_of_the_status_is_no_failure(desk: Desk) -> None:
    desk.create("Dataset", {"nodeName": "edge-0"}, numberOfSamples=0)
    desk.client.fail_next("patch", "Dataset", ConflictError("the object has been modified"), times=2)
    desk.report("Dataset", numberOfSamples=7)
    assert desk.write("Dataset")["numberOfSamples"] == 7


def test_reports_on_many_objects_delay_neither_other_nodes_nor_learning_jobs(desk: Desk) -> None:
    for number in range(150):
        desk.report("Dataset", str(number))
    desk.report("Dataset", node="edge-1")
    desk.report("LifelongLearningJob", phase="train", status="completed")
    assert desk.delays[-3:] == [pytest.approx(10.0), 0.0, 0.0]


def test_a_node_is_rate_limited_by_the_size_of_its_writes(desk: Desk) -> None:
    desk.create("Dataset", {"nodeName": "edge-0", "url": "x" * 600_000}, numberOfSamples=0)
    for number in (1, 2, 3):
        desk.report("Dataset", numberOfSamples=number)
        desk.write("Dataset")
    assert desk.delays == [0.0, 0.0, pytest.approx(4.6, abs=0.1)]


def test_one_node_cannot_take_the_memory_for_all_reports(desk: Desk) -> None:
    assert [desk.report("Dataset", name, size=3 << 20) for name in "aab"] == [True, True, False]
    assert desk.report("Dataset", "b", node="edge-1", size=3 << 20)


def test_the_end_of_a_stage_is_not_replaced_by_the_reports_that_follow(desk: Desk) -> None:
    kind, spec = (
        "LifelongLearningJob",
        {"outputDir": "/out", "trainSpec": {"template": {"spec": {"nodeName": "edge-0"}}}},
    )
    desk.create(kind, spec, conditions=put([], "Train", "Running", "2025-01-01T00:00:00Z"))
    desk.report(kind, phase="train", status="completed", output={"models": [{"url": "/out/model"}]})
    for number in range(100):
        assert desk.report(kind, phase="train", status="completed")
        assert desk.report(kind, phase="train", status=f"step {number}")
    conditions = desk.write(kind)["conditions"]
    assert state(conditions) == ("Train", "Completed")
    assert "/out/model" in conditions[-1]["data"]


def test_a_report_that_is_too_large_for_etcd_is_not_tried_again(desk: Desk) -> None:
    desk.create("Dataset", {"nodeName": "edge-0"}, numberOfSamples=0)
    desk.client.fail_next("patch", "Dataset", InternalError("etcdserver: request is too large"))
    desk.report("Dataset", numberOfSamples=1)
    with pytest.raises(TerminalError):
        desk.write("Dataset")
    assert len(desk.writer) == 0
