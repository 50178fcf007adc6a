"""`ObjectDecoder`: decodes responses into objects, pages of a list and watch events.

The module `fast_decoder` decodes a page or an event in one pass, but only if it already knows all field names of the
objects. Otherwise the slower code in this module decodes the objects, and adds the new field names to the fast decoder.

An invalid object does not affect the other objects. An invalid list item is skipped, logged and recorded in
`ObjectList.unreadable`. An invalid watch event is returned as a `Malformed`.

An `ObjectDecoder` belongs to one resource of one client, and is thread-safe.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from informers.errors import ApiError, MalformedResponseError
from informers.key import ObjectKey
from informers.list_watch import ObjectList, WatchEvent
from informers.objects.object import BROKEN, Object, build
from informers.objects.source import FieldCache, ObjectSource
from informers.redaction import redact, redact_status
from informers.rest import deep_json
from informers.rest.fast_decoder import COMMON, ListMeta, PageOf, maker

_log = logging.getLogger(__name__)

_Fields = dict[str, msgspec.Raw]


@dataclass(frozen=True, slots=True)
class Malformed:
    """A watch event whose object is invalid or has no name. `key` is None if the object's key is unreadable too."""

    key: ObjectKey | None
    reason: str
    event_type: str


class _Page(msgspec.Struct, gc=False):
    items: list[_Fields] | None
    metadata: ListMeta = msgspec.field(default_factory=ListMeta)
    kind: str | None = None


class _LoosePage(msgspec.Struct, gc=False):
    items: list[msgspec.Raw] | None
    metadata: ListMeta = msgspec.field(default_factory=ListMeta)
    kind: str | None = None


class _Event(msgspec.Struct, gc=False):
    type: str
    object: _Fields


class _LooseEvent(msgspec.Struct, gc=False):
    type: str | None = None
    object: msgspec.Raw = msgspec.Raw()


_decode_page = msgspec.json.Decoder(_Page).decode
_decode_loose_page = msgspec.json.Decoder(_LoosePage).decode
_decode_event = msgspec.json.Decoder(_Event).decode
_decode_loose_event = msgspec.json.Decoder(_LooseEvent).decode
_decode_fields = msgspec.json.Decoder(_Fields).decode
_decode_any = msgspec.json.Decoder().decode
_encode = msgspec.json.encode

_CHANGES = frozenset(("ADDED", "MODIFIED", "DELETED"))


class ObjectDecoder:
    """Decodes objects of one kind.

    `api_version` and `kind` are added to objects whose JSON does not have them, such as list items of built-in kinds.
    If `partial` is set, `api_version` and `kind` also replace any values that the JSON has. An object from a
    PartialObjectMetadata response then reports its real kind, such as Pod.
    """

    def __init__(
        self,
        api_version: str = "",
        kind: str = "",
        *,
        cache: FieldCache | None = None,
        managed_fields: bool = False,
        partial: bool = False,
    ) -> None:
        self.source = ObjectSource(api_version, kind, cache)
        self._managed_fields = managed_fields
        self._partial = partial
        self._make = maker(self.source, managed_fields=managed_fields, drop_kind=partial)
        # `_shape` is a fast decoder for objects that have only the field names seen so far. It is never modified, only
        # replaced, so other threads can read it without a lock.
        self._shape = COMMON

    def object(self, body: bytes) -> Object:
        """Decode the response to a request for one object. Raises MalformedResponseError if it is not an object."""
        try:
            return self._decode(body)
        except (*BROKEN, ValueError, KeyError) as error:
            raise MalformedResponseError(f"the response is not an object: {_why(error)}; it {_begins(body)}") from error

    def page(self, body: bytes) -> ObjectList:
        """Decode the response to a list request. Raises MalformedResponseError if it is not a list."""
        try:
            page = self._shape.page(body)
            items = self._make([item for item in page.items or () if item.metadata.name])
        except BROKEN:
            return self._fallback_page(body)
        unreadable: list[ObjectKey | None] = []
        for _ in range(len(page.items or ()) - len(items)):
            unreadable.append(self._unreadable(None, KeyError("name")))
        return _object_list(page, items, unreadable)

    def _fallback_page(self, body: bytes) -> ObjectList:
        """Decode a list whose objects are invalid, or have fields that the fast decoder has not seen yet."""
        try:
            page = _decode_page(body)
        except BROKEN:
            return self._loose_page(body)
        items: list[Object] = []
        unreadable: list[ObjectKey | None] = []
        seen: set[str] = set()
        for fields in page.items or ():
            try:
                names = [*fields]
                obj = self._build(fields)
            except (*BROKEN, KeyError) as error:
                unreadable.append(self._unreadable(_readable_key(fields.get("metadata")), error))
                continue
            if obj.key.name:
                seen.update(names)
                items.append(obj)
            else:
                unreadable.append(self._unreadable(None, KeyError("name")))
        self._shape = self._shape.with_fields(seen)
        return _object_list(page, items, unreadable)

    def _loose_page(self, body: bytes) -> ObjectList:
        """Decode a list with items that are not JSON objects or are nested too deeply."""
        try:
            page = _split_page(body)
        except (*BROKEN, ValueError, KeyError) as error:
            raise MalformedResponseError(f"the response is not a list: {_why(error)}; it {_begins(body)}") from error
        items: list[Object] = []
        unreadable: list[ObjectKey | None] = []
        for raw in page.items or ():
            try:
                obj = self._decode(raw)
                if not obj.key.name:
                    raise KeyError("name")
            except (*BROKEN, ValueError, KeyError) as error:
                unreadable.append(self._unreadable(_key_of_item(raw), error))
            else:
                items.append(obj)
        return _object_list(page, items, unreadable)

    def _unreadable(self, key: ObjectKey | None, error: Exception) -> ObjectKey | None:
        where = f"{self.source.kind} {key}" if key else f"a {self.source.kind} with an unreadable key"
        _log.warning("skipping an invalid list item: %s: %s", where, _why(error))
        return key

    def event(self, line: bytes | bytearray | memoryview) -> WatchEvent | Malformed:
        """Decode one line of a watch response.

        An invalid event is returned as a `Malformed`. An ERROR event is raised as an ApiError.
        """
        try:
            event = self._shape.event(line)
        except BROKEN:
            return self._fallback_event(line)
        kind = event.type
        if kind == "ERROR":
            raise _event_error(line)
        if not event.object.metadata.name and kind != "BOOKMARK":
            return Malformed(None, "metadata.name is missing", kind)
        return WatchEvent(kind, self._make([event.object])[0])

    def events(self, lines: Sequence[bytes]) -> list[WatchEvent] | None:
        """Decode many lines of a watch response at once, with the fast decoder.

        Return None if any line is not a valid ADDED, MODIFIED or DELETED event, or has a field that the fast decoder
        has not seen yet. In that case, the caller must pass each line to `event`.
        """
        try:
            events = [*map(self._shape.event, lines)]
        except BROKEN:
            return None
        types = [event.type for event in events]
        items = [event.object for event in events if event.object.metadata.name]
        if len(items) < len(events) or not _CHANGES.issuperset(types):
            return None
        return [*map(WatchEvent, types, self._make(items))]

    def _fallback_event(self, line: bytes | bytearray | memoryview) -> WatchEvent | Malformed:
        """Decode an event whose object is invalid, or has fields that the fast decoder has not seen yet."""
        try:
            event = _decode_event(line)
            if event.type == "ERROR":
                raise _event_error(line)
            names = [*event.object]
            obj = self._build(event.object)
        except RecursionError:
            return self._deep_event(line)
        except (*BROKEN, KeyError) as error:
            return _malformed_event(line, error)
        if not obj.key.name and event.type != "BOOKMARK":
            return Malformed(None, "metadata.name is missing", event.type)
        self._shape = self._shape.with_fields(names)
        return WatchEvent(event.type, obj)

    def _deep_event(self, line: bytes | bytearray | memoryview) -> WatchEvent | Malformed:
        """Decode an event that is nested too deeply for msgspec's recursive parser."""
        try:
            event = _split_event(line)
            obj = self._decode(event.object)
            if event.type is None or event.type not in _CHANGES or not obj.key.name:
                raise ValueError("expected an event whose object has a name")
        except (*BROKEN, ValueError, KeyError) as error:
            return _malformed_event(line, error)
        return WatchEvent(event.type, obj)

    def _decode(self, raw: bytes | msgspec.Raw) -> Object:
        """Decode one object.

        Any user who may write an object can give it managedFields that are nested too deeply for msgspec to parse. If
        that made decoding fail, the user could hide the object from controllers. So unless this decoder must keep
        managedFields, it cuts them out with a non-recursive parser and decodes the rest of the object.
        """
        try:
            return self._build(_decode_fields(raw))
        except RecursionError:
            if self._managed_fields:
                raise
        fields = _split_fields(msgspec.Raw(bytes(raw)))
        metadata = _split_fields(fields["metadata"])
        metadata.pop("managedFields", None)
        return self._build(_decode_fields(_encode(fields | {"metadata": metadata})))

    def _build(self, fields: _Fields) -> Object:
        return build(fields, self.source, managed_fields=self._managed_fields, drop_kind=self._partial)


def _split_page(body: bytes) -> _LoosePage:
    try:
        return _decode_loose_page(body)
    except RecursionError:
        parts = deep_json.fields(body)
        meta = msgspec.json.decode(parts.get("metadata", b"{}"), type=ListMeta)
        return _LoosePage([msgspec.Raw(item) for item in deep_json.elements(parts["items"])], meta)


def _split_event(line: bytes | bytearray | memoryview) -> _LooseEvent:
    try:
        return _decode_loose_event(line)
    except RecursionError:
        parts = deep_json.fields(bytes(line))
        return _LooseEvent(msgspec.json.decode(parts["type"], type=str), msgspec.Raw(parts["object"]))


def _split_fields(raw: msgspec.Raw) -> _Fields:
    try:
        return _decode_fields(raw)
    except RecursionError:
        return {name: msgspec.Raw(value) for name, value in deep_json.fields(bytes(raw)).items()}


def _object_list(
    page: PageOf | _Page | _LoosePage, items: list[Object], unreadable: list[ObjectKey | None]
) -> ObjectList:
    if not page.items and not page.kind:  # an API server always sends a kind; a proxy may return any JSON object
        raise MalformedResponseError("the response is not a list: it has neither a kind nor items")
    meta = page.metadata
    version, token = meta.resourceVersion or "", meta.continue_ or ""
    return ObjectList(items, version, token, meta.remainingItemCount, unreadable)


def _event_error(line: bytes | bytearray | memoryview) -> ApiError:
    status: Any = _decode_any(_decode_loose_event(line).object)
    code = status.get("code")
    return ApiError.from_status(
        redact_status(status, redact), http_status=code if type(code) is int else 500, verb="watch"
    )


def _malformed_event(line: bytes | bytearray | memoryview, error: Exception) -> Malformed:
    try:
        event = _split_event(line)
    except (*BROKEN, ValueError, KeyError):
        return Malformed(None, _why(error), "unknown")
    return Malformed(_key_of_item(event.object), _why(error), event.type or "unknown")


def _key_of_item(raw: msgspec.Raw) -> ObjectKey | None:
    try:
        return _readable_key(_split_fields(raw).get("metadata"))
    except (*BROKEN, ValueError):
        return None


def _readable_key(metadata: msgspec.Raw | None) -> ObjectKey | None:
    """Return the namespace and name in `metadata` as a key, or None if they cannot be read.

    Only these two fields are decoded, so an invalid value in another field does not matter.
    """
    if metadata is None:
        return None
    try:
        parts = _split_fields(metadata)
        name = _decode_any(parts["name"])
        namespace = _decode_any(parts["namespace"]) if "namespace" in parts else None
    except (*BROKEN, ValueError, KeyError):
        return None
    if not isinstance(name, str) or not name or not isinstance(namespace, str | None):
        return None
    return ObjectKey(namespace or "", name)


def _why(error: Exception) -> str:
    return f"{error.args[0]} is missing" if isinstance(error, KeyError) else str(error)


def _begins(body: bytes) -> str:
    """Describe how an invalid response begins, for an error message.

    The response is quoted only if it is a web page or plain words, because any other text may be part of a Secret.
    """
    text = body[:4096].decode(errors="replace").strip()
    if text.startswith("<") or text.replace(" ", "").isalpha():
        return f"begins {redact(text)[:80]!r}"
    return f"begins {text[:1]!r} and has {len(body)} bytes" if body else "is empty"
