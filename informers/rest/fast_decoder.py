"""`Shape`: decodes a list page or a watch event in one pass, given the field names of its objects.

Without known field names, an object must be split into a dict first, its metadata read in a second pass, and all of it
copied a third time to remove managedFields. A `Shape` knows the names in advance: it decodes what identifies an object,
keeps everything else as JSON, and encodes the parts again without the ones that were removed. Data that does not fit
is rejected as a whole; the caller then uses the slower decoder and learns the new field names from it. Shapes are
immutable.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Protocol

import msgspec

from informers.key import ObjectKey
from informers.objects.interned import StringInterner
from informers.objects.object import Object, encode_compactly
from informers.objects.source import ObjectSource

ABSENT = msgspec.Raw()
_MOST_FIELDS = 32  # more than any Kubernetes object has; limits what a malicious server can make us store
_can_be_named = re.compile(r'[^"\\\x00-\x1f]*').fullmatch  # msgspec writes the names of fields as they are

_Text = str | None | msgspec.UnsetType


class ListMeta(msgspec.Struct, gc=False):
    """The metadata of a list."""

    resourceVersion: str | None = None  # noqa: N815 - the fields' names in the API
    continue_: str | None = msgspec.field(name="continue", default=None)
    remainingItemCount: int | None = None  # noqa: N815


class Metadata(msgspec.Struct, gc=False, forbid_unknown_fields=True, omit_defaults=True):
    """ObjectMeta. The fields that identify an object are decoded, the others stay JSON. Null differs from absent."""

    name: _Text = msgspec.UNSET
    generateName: msgspec.Raw = ABSENT  # noqa: N815
    namespace: _Text = msgspec.UNSET
    selfLink: msgspec.Raw = ABSENT  # noqa: N815
    uid: _Text = msgspec.UNSET
    resourceVersion: _Text = msgspec.UNSET  # noqa: N815
    generation: msgspec.Raw = ABSENT
    creationTimestamp: msgspec.Raw = ABSENT  # noqa: N815
    deletionTimestamp: msgspec.Raw = ABSENT  # noqa: N815
    deletionGracePeriodSeconds: msgspec.Raw = ABSENT  # noqa: N815
    labels: msgspec.Raw = ABSENT
    annotations: msgspec.Raw = ABSENT
    ownerReferences: msgspec.Raw = ABSENT  # noqa: N815
    finalizers: msgspec.Raw = ABSENT
    managedFields: msgspec.Raw = ABSENT  # noqa: N815


class Item(Protocol):
    """A split object: its metadata, and all other fields as JSON, always including `kind` and `apiVersion`."""

    metadata: Metadata
    kind: msgspec.Raw
    apiVersion: msgspec.Raw  # noqa: N815


class PageOf(Protocol):
    """A split list."""

    kind: str | None
    items: list[Item] | None
    metadata: ListMeta


class EventOf(Protocol):
    """A split watch event."""

    type: str
    object: Item


class Shape:
    """The field names of the objects of one kind, with decoders generated for them.

    `page` and `event` raise msgspec.MsgspecError for an object that has any other field.
    """

    __slots__ = ("event", "fields", "page")

    def __init__(self, fields: Iterable[str]) -> None:
        self.fields = frozenset(fields) | {"apiVersion", "kind", "metadata"}
        others = sorted(self.fields - {"apiVersion", "kind", "metadata"})
        names = {f"member_{name.encode().hex()}": name for name in others}
        item = _struct(
            "Item",
            [("apiVersion", msgspec.Raw, ABSENT), ("kind", msgspec.Raw, ABSENT), ("metadata", Metadata)]
            + [(field, msgspec.Raw, ABSENT) for field in names],
            rename=names,
            forbid_unknown_fields=True,
            omit_defaults=True,
        )
        default_meta = msgspec.field(default_factory=ListMeta)
        kind = ("kind", str | None, None)
        page = _struct("Page", [kind, ("items", list[item] | None), ("metadata", ListMeta, default_meta)])  # type: ignore[valid-type]
        event = _struct("Event", [("type", str), ("object", item)])
        self.page: Callable[[bytes], PageOf] = msgspec.json.Decoder(page).decode
        self.event: Callable[[bytes | bytearray | memoryview], EventOf] = msgspec.json.Decoder(event).decode

    def with_fields(self, fields: Iterable[str]) -> Shape:
        """Return a shape that also accepts these fields; `self` if it already does, or if there would be too many.

        Names that need escaping in JSON are not supported: objects that have them always take the slower path.
        """
        wanted = self.fields.union(filter(_can_be_named, fields))
        if wanted == self.fields or len(wanted) > _MOST_FIELDS:
            return self
        return Shape(wanted)


def _struct(name: str, fields: list[Any], **options: Any) -> type[Any]:
    return msgspec.defstruct(name, fields, gc=False, kw_only=True, **options)


COMMON = Shape(("spec", "status"))


def maker(source: ObjectSource, *, managed_fields: bool, drop_kind: bool) -> Callable[[Sequence[Item]], list[Object]]:
    """Return a function that makes objects from split items. The items must not be used afterwards.

    The arguments have the same meaning as in `informers.objects.object.build`.
    """
    # Sharing namespace strings saves memory and makes comparing keys faster.
    shared = StringInterner()
    new = tuple.__new__  # `ObjectKey(namespace, name)` would call a Python function

    def make(items: Sequence[Item]) -> list[Object]:
        objects: list[Object] = []
        for item in items:
            meta = item.metadata
            if not managed_fields:
                meta.managedFields = ABSENT
            if drop_kind:
                item.kind = item.apiVersion = ABSENT
            key = new(ObjectKey, (shared[meta.namespace or ""], meta.name or ""))
            data = encode_compactly(item)
            objects.append(Object(data, key, meta.uid or "", meta.resourceVersion or "", source))
        return objects

    return make
