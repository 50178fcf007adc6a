"""Events over a real server: never blocking, counted, flushed at the stop."""

from __future__ import annotations

import logging
import socket
import threading
from typing import Any

import pytest

from informers import Client, Object
from informers.errors import ForbiddenError
from informers.record.recorder import EventBroadcaster, EventRecorder
from pysedna.controller import Manager
from pysedna.controller.reconcile.metrics import CollectorRegistry
from pysedna.testing import FakeClient, FakeRecorder
from tests.support.cluster import Cluster
from tests.support.managers import RunManager
from tests.support.waiting import TIMEOUT, eventually


@pytest.fixture
def subject(cluster: Cluster, namespace: str) -> Object:
    return cluster.client.resource("v1", "ConfigMap").create({"metadata": {"name": "one", "namespace": namespace}})


def events(cluster: Any, namespace: str) -> list[tuple[str, str, str, int]]:
    found = cluster.client.resource("v1", "Event").list(namespace=namespace).items
    return sorted((event["type"], event["reason"], event["message"], event["count"]) for event in found)


def test_events_are_written_and_the_same_one_is_counted(
    cluster: Cluster, namespace: str, run: RunManager, subject: Object
) -> None:
    manager = Manager(cluster.client, name="m", http=None)
    recorder = manager.recorder("tester")
    recorder.event(subject, "Normal", "Early", "before the manager runs")
    run(manager)
    for _ in range(3):
        recorder.event(subject, "Warning", "Broken", "no such model")
    wanted = [("Normal", "Early", "before the manager runs", 1), ("Warning", "Broken", "no such model", 3)]
    eventually(lambda: events(cluster, namespace) == wanted)
    about = cluster.client.resource("v1", "Event").list(namespace=namespace).items[0]["involvedObject"]
    assert (about["kind"], about["name"], about["uid"]) == ("ConfigMap", "one", subject.uid)


def test_recorded_events_are_written_before_the_manager_stops(
    cluster: Cluster, namespace: str, run: RunManager, subject: Object
) -> None:
    manager = Manager(cluster.client, name="m", http=None)
    recorder = manager.recorder("tester")

    begun = threading.Event()

    class Last:
        def run(self, stop: threading.Event) -> None:
            begun.set()
            stop.wait()
            for number in range(20):
                recorder.event(subject, "Normal", f"Reason{number}", "the last words")

    manager.add(Last())
    running = run(manager)
    assert begun.wait(TIMEOUT)
    assert running.stop() is None
    assert len(events(cluster, namespace)) == 20


def test_each_event_is_logged_once_at_the_level_of_its_type(
    cluster: Cluster, namespace: str, run: RunManager, subject: Object, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, "informers.record.recorder")
    manager = Manager(cluster.client, name="m", http=None)
    recorder = manager.recorder("tester")
    running = run(manager)
    recorder.event(subject, "Normal", "Created", "a pod")
    recorder.event(subject, "Warning", "Logged", "by the caller", log=False)
    for _ in range(2):
        recorder.event(subject, "Warning", "Broken", "no such model")
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "edge-1", "uid": "1"}}
    recorder.event(Object.from_dict(node), "Normal", "Connected", "again")
    assert running.stop() is None
    assert [(record.levelname, record.getMessage()) for record in caplog.records] == [
        ("INFO", f"ConfigMap {namespace}/one: Created: a pod"),
        ("WARNING", f"ConfigMap {namespace}/one: Broken: no such model"),
        ("DEBUG", f"ConfigMap {namespace}/one: Broken: no such model"),
        ("INFO", "Node edge-1: Connected: again"),
    ]


def test_a_deleted_event_is_recreated(cluster: Cluster, namespace: str, run: RunManager, subject: Object) -> None:
    manager = Manager(cluster.client, name="m", http=None)
    recorder = manager.recorder("tester")
    run(manager)
    recorder.event(subject, "Normal", "Seen", "x")
    eventually(lambda: events(cluster, namespace))
    cluster.client.resource("v1", "Event").delete_collection(namespace=namespace)
    recorder.event(subject, "Normal", "Seen", "x")
    eventually(lambda: events(cluster, namespace) == [("Normal", "Seen", "x", 2)])


def test_a_full_queue_drops_events_of_that_type_without_blocking_and_warns_once(
    subject: Object, caplog: pytest.LogCaptureFixture
) -> None:
    registry = CollectorRegistry()
    with Client.from_url("http://127.0.0.1:9") as client:
        broadcaster = EventBroadcaster(client, registry=registry, size=3)
        recorder = EventRecorder("tester", broadcaster.submit)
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
        EventRecorder("tester", broadcaster.submit).event(subject, "Normal", "Lost", "x")
        EventRecorder("tester", broadcaster.submit).event(subject, "Normal", "Lost too", "y")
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
    EventRecorder("tester", broadcaster.submit).event(subject, "Normal", "Made", "x")
    broadcaster.start()
    assert broadcaster.stop(20)
    told = [record.levelname for record in caplog.records if "could not write event" in record.getMessage()]
    assert told == [level]


def test_a_type_that_does_not_exist_is_refused(subject: Object) -> None:
    with pytest.raises(ValueError, match="Normal or Warning, not 'Error'"):
        FakeRecorder().event(subject, "Error", "X", "y")


def test_the_fake_recorder_keeps_recorded_events(subject: Object) -> None:
    recorder = FakeRecorder()
    recorder.event(subject, "Normal", "Made", "a pod")
    recorder.event(subject, "Warning", "Lost", "a pod")
    assert [str(event) for event in recorder.events] == ["Normal Made a pod", "Warning Lost a pod"]
    assert recorder.events[0].key == subject.key
    assert len(recorder.take()) == 2
    assert recorder.events == []
