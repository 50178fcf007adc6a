"""The recorder never blocks, its flush is bounded, and its failures are logged."""

import socket

import pytest

from informers import Client, Object
from informers.errors import ForbiddenError
from informers.metrics import PrometheusEventMetrics
from informers.record import EventBroadcaster
from pysedna.controller.loop.reporting.metrics import CollectorRegistry
from pysedna.testing import FakeClient, FakeRecorder
from tests.support.cluster import Cluster


@pytest.fixture
def subject(cluster: Cluster, namespace: str) -> Object:
    return cluster.client.resource("v1", "ConfigMap").create({"metadata": {"name": "one", "namespace": namespace}})


def test_a_full_queue_drops_events_of_that_type_without_blocking_and_warns_once(
    subject: Object, caplog: pytest.LogCaptureFixture
) -> None:
    registry = CollectorRegistry()
    with Client.from_url("http://127.0.0.1:9") as client:
        broadcaster = EventBroadcaster(client, on_result=PrometheusEventMetrics(registry), size=3)
        recorder = broadcaster.recorder("tester")
        for number in range(10):
            recorder.event(subject, "Normal", "Flood", str(number))
        recorder.event(subject, "Warning", "DiskFull", "is not dropped")
    assert registry.get_sample_value("pysedna_events_total", {"result": "dropped"}) == 7
    warnings = [record.getMessage() for record in caplog.records if record.levelname == "WARNING"]
    assert len(warnings) == 1
    assert "dropped an event, the queue is full: " in warnings[0]


def test_the_flush_is_bounded_when_the_server_does_not_answer(subject: Object) -> None:
    silent = socket.create_server(("127.0.0.1", 0))
    with silent, Client.from_url(f"http://127.0.0.1:{silent.getsockname()[1]}") as client:
        broadcaster = EventBroadcaster(client)
        broadcaster.recorder("tester").event(subject, "Normal", "Lost", "x")
        broadcaster.recorder("tester").event(subject, "Normal", "Lost too", "y")
        broadcaster.start()
        assert not broadcaster.stop(0.2)


@pytest.mark.parametrize(("cause", "level"), [("NamespaceTerminating", "DEBUG"), ("", "WARNING")])
def test_a_refused_event_is_logged_unless_the_namespace_is_terminating(
    cause: str, level: str, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("DEBUG")
    client = FakeClient()
    client.fail_next("create", "Event", ForbiddenError("refused", details={"causes": [{"reason": cause}]}))
    broadcaster = EventBroadcaster(client)
    subject = {"kind": "ConfigMap", "metadata": {"name": "one", "namespace": "ns", "uid": "u"}}
    broadcaster.recorder("tester").event(subject, "Normal", "Made", "x")
    broadcaster.start()
    assert broadcaster.stop(20)
    told = [record.levelname for record in caplog.records if "could not write event ns/" in record.getMessage()]
    assert told == [level]


def test_a_type_that_does_not_exist_is_refused(subject: Object) -> None:
    with pytest.raises(ValueError, match="type: expected 'Normal' or 'Warning', got 'Error'"):
        FakeRecorder().event(subject, "Error", "X", "y")


def test_the_fake_recorder_keeps_recorded_events(subject: Object) -> None:
    recorder = FakeRecorder()
    recorder.event(subject, "Normal", "Made", "a pod")
    recorder.event(subject, "Warning", "Lost", "a pod")
    assert [str(event) for event in recorder.events] == ["Normal Made a pod", "Warning Lost a pod"]
    assert recorder.events[0].key == subject.key
    assert len(recorder.take()) == 2
    assert recorder.events == []


ABOUT = {"kind": "ConfigMap", "metadata": {"name": "one", "namespace": "ns", "uid": "u"}}


def test_an_exception_in_on_result_stops_no_later_event() -> None:
    client = FakeClient()
    broadcaster = EventBroadcaster(client, on_result=lambda result: 1 / 0)
    for reason in ("First", "Second"):
        broadcaster.recorder("tester").event(ABOUT, "Normal", reason, "x")
    broadcaster.start()
    assert broadcaster.stop(20)
    assert len(client.stored("v1", "Event")) == 2


def test_events_that_are_still_queued_when_the_time_has_run_out_are_reported_as_dropped() -> None:
    results: list[str] = []
    broadcaster = EventBroadcaster(FakeClient(), on_result=results.append)
    for reason in ("First", "Second"):
        broadcaster.recorder("tester").event(ABOUT, "Normal", reason, "x")
    assert not broadcaster.stop(0)
    assert results == ["dropped", "dropped"]


def test_a_message_that_is_not_valid_unicode_is_written() -> None:
    client = FakeClient()
    broadcaster = EventBroadcaster(client)
    broadcaster.recorder("tester").event(ABOUT, "Warning", "Unreadable", "cannot open a\udc80")
    broadcaster.start()
    assert broadcaster.stop(20)
    assert [event["message"] for event in client.stored("v1", "Event")] == ["cannot open a\\udc80"]
