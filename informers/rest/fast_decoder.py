"""`Shape`: decodes a list page or a watch event in one pass, given the field names of its objects.

If the field names are not known, an object needs three passes: one to split it into a dict, one to read its metadata,
and one to copy it without managedFields. A `Shape` knows the field names in advance. It decodes only the name,
namespace, uid and resourceVersion, and keeps everything else as undecoded JSON. The object is then encoded again,
without the fields that are to be dropped, such as managedFields.

If any object in a page or event has a field that the `Shape` does not know, decoding the whole page or event fails. The
caller falls back to the slower code in `decoder.py`, and creates a new `Shape` that includes the new field names. A
`Shape` is immutable.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache
from typing import Any, Protocol

import msgspec

from informers.key import ObjectKey
from informers.objects.interned import StringInterner
from informers.objects.object import Object, encode_compactly
from informers.objects.source import ObjectSource

ABSENT = msgspec.Raw()
# The maximum number of top-level field names in a `Shape`. No Kubernetes object has that many fields. The limit bounds
# the memory that a malicious server can make us use.
_MOST_FIELDS = 32
# msgspec writes field names without escaping them, so a `Shape` supports only names that need no escapes in JSON.
# The length is limited because a `Shape` outlives its client.
_can_be_named = re.compile(r'[^"\\\x00-\x1f]{,100}').fullmatch

type _Text = str | msgspec.UnsetType | None


class ListMeta(msgspec.Struct, gc=False):
    """The metadata of a list."""

    resourceVersion: str | None = None  # noqa: N815 - the fields' names in the API
    continue_: str | None = msgspec.field(name="continue", default=None)
    remainingItemCount: int | None = None  # noqa: N815


class Metadata(msgspec.Struct, gc=False, forbid_unknown_fields=True, omit_defaults=True):
    """The ObjectMeta of an object.

    The fields that identify the object are decoded, and the other fields stay undecoded JSON. A null field is
    distinguished from an absent field.
    """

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
    """A Kubernetes object as it is returned by `Shape`, the decoder for objects with known field names.

    All fields except `metadata` are undecoded JSON. The attributes `kind` and `apiVersion` always exist.
    """

    metadata: Metadata
    kind: msgspec.Raw
    apiVersion: msgspec.Raw  # noqa: N815


class PageOf(Protocol):
    """A page of a list as it is returned by `Shape`, the decoder for objects with known field names."""

    kind: str | None
    items: list[Item] | None
    metadata: ListMeta


class EventOf(Protocol):
    """A watch event as it is returned by `Shape`, the decoder for objects with known field names."""

    type: str
    object: Item


class Shape:
    """The known field names of one kind, and the decoders that are generated from these names.

    The decoders `page` and `event` raise msgspec.MsgspecError if an object has a field that is not in `fields`.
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
        """Return a `Shape` that can decode the top-level field names in `fields`, in addition to the known names.

        Return `self` if all names are already known, or if there would be more than `_MOST_FIELDS` names. A name that
        is very long or needs escaping in JSON is never added, so an object with such a field always goes through the
        slower decoder.
        """
        combined = self.fields.union(filter(_can_be_named, fields))
        if combined == self.fields or len(combined) > _MOST_FIELDS:
            return self
        return _shared_shape(combined)


# A `Shape` defines classes, which only the garbage collector can free. So clients share their shapes.
_shared_shape = lru_cache(maxsize=128)(Shape)


def _struct(name: str, fields: list[Any], **options: Any) -> type[Any]:
    return msgspec.defstruct(name, fields, gc=False, kw_only=True, **options)


COMMON = Shape(("spec", "status"))


def maker(source: ObjectSource, *, managed_fields: bool, drop_kind: bool) -> Callable[[Sequence[Item]], list[Object]]:
    """Return a function that converts the items decoded by a `Shape` to `Object` instances.

    The returned function modifies the items, so they must not be used after the conversion.

    The arguments have the same meaning as in `informers.objects.object.build`.
    """
    # Sharing namespace strings saves memory and makes comparing keys faster.
    shared = StringInterner()
    new = tuple.__new__  # faster than `ObjectKey(namespace, name)`, which calls a Python function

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
