"""Pods as a cache holds them, and a handler that records their events."""

import threading
from typing import Any

from informers import Event, EventType, Object

type_names = {EventType.ADD: "add", EventType.UPDATE: "update", EventType.DELETE: "delete"}


def pod(name: str = "a", version: int | str = "", uid: str = "", *, namespace: str = "ns", **labels: str) -> Object:
    metadata: dict[str, Any] = {"namespace": namespace, "name": name, "labels": labels}
    if version != "":
        metadata["resourceVersion"] = str(version)
    if uid:
        metadata["uid"] = uid
    return Object.from_dict({"apiVersion": "v1", "kind": "Pod", "metadata": metadata})


class Recorder:
    """A handler that remembers its events and lets a test wait for them."""

    def __init__(self) -> None:
        self.events: list[Event] = []
        self._condition = threading.Condition()

    def __call__(self, event: Event) -> None:
        with self._condition:
            self.events.append(event)
            self._condition.notify_all()

    def wait(self, count: int, timeout: float = 10.0) -> list[Event]:
        """The events, once there are `count`."""
        with self._condition:
            assert self._condition.wait_for(lambda: len(self.events) >= count, timeout), self.lines()
            return [*self.events]

    def lines(self) -> list[str]:
        """The events as "add a@1 watch"."""
        return [
            f"{type_names[event.type]} {event.object.name}@{event.object.resource_version} {event.reason.value}"
            + (" unknown" if event.final_state_unknown else "")
            for event in self.events
        ]
