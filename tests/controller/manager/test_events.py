"""The events of a manager: written, counted, logged, and flushed at the stop."""

import logging
import threading
from typing import Any

import pytest

from informers import Object
from pysedna.controller import Manager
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
    eventually(lambda: "Connected" in caplog.text, "the last event is logged")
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
