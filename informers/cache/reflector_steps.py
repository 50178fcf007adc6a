"""The steps that `ReflectorCore` tells a reflector to take, and its verdicts on responses."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

__all__ = ["RequestList", "RequestWatch", "Phase", "Step", "Verdict", "Wait"]


@dataclass(frozen=True, slots=True)
class Wait:
    """Wait for `seconds` (0 or more) because of `reason`."""

    seconds: float
    reason: str


@dataclass(frozen=True, slots=True)
class RequestList:
    """Request one page of a list."""

    resource_version: str
    resource_version_match: str | None
    limit: int | None
    continue_: str | None


@dataclass(frozen=True, slots=True)
class RequestWatch:
    """Open a watch. With `send_initial_events`, the stream begins with the list (WatchList)."""

    resource_version: str
    timeout_seconds: int
    send_initial_events: bool
    resource_version_match: str | None


Step = Wait | RequestList | RequestWatch


class Verdict(Enum):
    """What the reflector does with a response."""

    APPLY = "apply"  # pass the event to the sink
    COLLECT = "collect"  # part of an incomplete list: keep it until SNAPSHOT
    SNAPSHOT = "snapshot"  # the list is complete: replace the sink's content
    STALE = "stale"  # the list is outdated or never ends: discard it and close the stream
    BOOKMARK = "bookmark"  # only the version has changed
    IGNORE = "ignore"


class Phase(Enum):
    """What the reflector is doing; shown in `status()`."""

    LISTING = "listing"
    STREAMING = "streaming"  # receiving the initial list on a watch
    WATCHING = "watching"
