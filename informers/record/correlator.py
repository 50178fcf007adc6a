"""Decides whether a recorded event is created, merged into an existing event, or dropped. No I/O.

The rules are the same as in client-go's event correlator:

- An event that is identical to an earlier event increments the count of the earlier event.
- Events that differ only in their message form a group. Once a group has ten different messages, its further events
  are merged into one event, marked "(combined from similar events)". A group starts over after more than ten minutes
  without an event.
- Each component may write a burst of 25 events per object and event type, and after that one event every five minutes.

All state is kept in LRU caches of 4096 entries, so memory use is bounded. This module does not read a clock. The caller
passes the current time in two forms: as monotonic seconds, and as the timestamp to write into the event.
"""

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal

from cachetools import LRUCache

from informers.redaction import brief_repr

MEMORY = 4096
SIMILAR_LIMIT = 10
SIMILAR_WINDOW = 600.0
SPAM_BURST = 25
SPAM_INTERVAL = 300.0
MESSAGE_LIMIT = 1024  # the API server rejects longer messages
COMBINED = "(combined from similar events): "
_SUBDOMAIN = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")

type EventType = Literal["Normal", "Warning"]


@dataclass(frozen=True, slots=True)
class EventRecord:
    """An event as a controller reported it."""

    component: str
    involved: tuple[tuple[str, str], ...]  # the fields of involvedObject, sorted
    type: EventType
    reason: str
    message: str
    log: bool = True

    @property
    def namespace(self) -> str:
        """The namespace of the event: the involved object's namespace, or `default` for a cluster-scoped object."""
        return dict(self.involved).get("namespace") or "default"


@dataclass(frozen=True, slots=True)
class Write:
    """A request to create an event, or to patch the existing event called `name` if `patch` is set.

    `body` always holds the whole event, so that the event can be created again if it no longer exists on the server.
    """

    namespace: str
    name: str
    body: dict[str, Any]
    patch: dict[str, Any] | None


@dataclass(slots=True)
class _Written:
    name: str
    first: str
    count: int


@dataclass(slots=True)
class _Group:
    messages: set[str]
    last: float


@dataclass(slots=True)
class _Bucket:
    tokens: float
    at: float


class Correlator:
    """Turns recorded events into writes. Not thread-safe.

    :param host: the name of the node to put into `source.host` of the events; "" for none
    """

    def __init__(self, *, memory: int = MEMORY, host: str = "") -> None:
        self._host = host
        self._written: LRUCache[tuple[object, ...], _Written] = LRUCache(memory)
        self._groups: LRUCache[tuple[object, ...], _Group] = LRUCache(memory)
        self._buckets: LRUCache[tuple[object, ...], _Bucket] = LRUCache(memory)

    def correlate(self, event: EventRecord, *, now: float, stamp: str, suffix: str) -> Write | None:
        """Return what to write for `event`, or None if the event is dropped by the rate limit.

        The rate limit applies to each combination of component, involved object and event type.

        `stamp` is the current time in the API's format; `suffix` makes the name of a new event unique.
        """
        message, key = self._aggregate(event, now)
        if not self._admit(event, now):
            return None
        written = self._written.get(key)
        if written is None:
            written = _Written(event_name(dict(event.involved)["name"], suffix), stamp, 0)
            self._written[key] = written
        written.count += 1
        body = _body(event, message, written, stamp, self._host)
        if written.count == 1:
            return Write(event.namespace, written.name, body, None)
        patch = {"count": written.count, "lastTimestamp": stamp, "message": body["message"]}
        return Write(event.namespace, written.name, body, patch)

    def _aggregate(self, event: EventRecord, now: float) -> tuple[str, tuple[object, ...]]:
        group_key = (event.component, event.involved, event.type, event.reason)
        group = self._groups.get(group_key)
        if group is None or now - group.last > SIMILAR_WINDOW:
            group = _Group(set(), now)
            self._groups[group_key] = group
        group.last = now
        if len(group.messages) < SIMILAR_LIMIT:
            group.messages.add(event.message)
        if len(group.messages) < SIMILAR_LIMIT:
            return event.message, (*group_key, event.message)
        return COMBINED + event.message, group_key

    def _admit(self, event: EventRecord, now: float) -> bool:
        key = (event.component, event.involved, event.type)
        bucket = self._buckets.get(key)
        if bucket is None:
            bucket = _Bucket(SPAM_BURST, now)
            self._buckets[key] = bucket
        bucket.tokens = min(SPAM_BURST, bucket.tokens + (now - bucket.at) / SPAM_INTERVAL)
        bucket.at = now
        if bucket.tokens < 1.0:
            return False
        bucket.tokens -= 1.0
        return True


def involved_object(obj: Mapping[str, Any]) -> tuple[tuple[str, str], ...]:
    """Return the fields of `involvedObject` for an object.

    `obj` is an `informers.Object` or a dict with apiVersion, kind and metadata. Raises ValueError if `obj` has no kind
    or no name.
    """
    metadata = obj.get("metadata") or {}
    fields = {
        "apiVersion": obj.get("apiVersion"),
        "kind": obj.get("kind"),
        "namespace": metadata.get("namespace"),
        "name": metadata.get("name"),
        "uid": metadata.get("uid"),
    }
    if not fields["name"] or not fields["kind"]:
        raise ValueError(f"obj: expected an object with a kind and a metadata.name, got {brief_repr(obj)}")
    # The resourceVersion is left out, because events are grouped by the fields of `involvedObject`. If these fields
    # included the resourceVersion, the events of an object that keeps changing would never be grouped.
    return tuple(sorted((k, str(v)) for k, v in fields.items() if v))


def event_name(name: str, suffix: str) -> str:
    """Return the event name `<name>.<suffix>`, with `name` truncated so that the result has at most 253 characters.

    If the object's name is not valid as the name of an event, a hash of the name is used instead.
    """
    stem = name[: 252 - len(suffix)].rstrip("-.")
    if not _SUBDOMAIN.fullmatch(stem):
        stem = hashlib.sha256(name.encode()).hexdigest()[:16]
    return f"{stem}.{suffix}"


def _body(event: EventRecord, message: str, written: _Written, stamp: str, host: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": written.name, "namespace": event.namespace},
        "involvedObject": dict(event.involved),
        "type": event.type,
        "reason": event.reason,
        "message": message[:MESSAGE_LIMIT],
        "source": {"component": event.component} | ({"host": host} if host else {}),
        "reportingComponent": event.component,
        "reportingInstance": host,
        "firstTimestamp": written.first,
        "lastTimestamp": stamp,
        "count": written.count,
    }
