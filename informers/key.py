"""`ObjectKey`: the namespace and name of an object.

Queues, indexes, tombstones, errors and log messages refer to objects by key. The text form is client-go's:
``namespace/name``, or ``name`` for cluster-scoped objects.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from informers.arguments import expect


class ObjectKey(NamedTuple):
    """A namespace (empty for cluster-scoped objects) and a name. Hashable, sortable, equal to a tuple.

    >>> ObjectKey.parse("shop/web")
    ObjectKey(namespace='shop', name='web')
    >>> str(ObjectKey("", "edge-1"))
    'edge-1'
    """

    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name

    @classmethod
    def parse(cls, text: str) -> ObjectKey:
        """The inverse of ``str(key)``, like client-go's ``SplitMetaNamespaceKey``.

        :param text: ``namespace/name`` or ``name``
        :raises ValueError: more than one slash, an empty name, or an empty namespace before a slash
        """
        namespace, slash, name = text.partition("/")
        if not slash:
            namespace, name = "", namespace
        elif not namespace:
            raise ValueError(f"object key {text!r} has an empty namespace before the slash")
        if "/" in name:
            raise ValueError(f"object key {text!r} has more than one slash")
        if not name:
            raise ValueError(f"object key {text!r} has an empty name")
        return cls(namespace, name)


def as_key(key: object) -> ObjectKey:
    """Return the key that a key in any form, or an object or model, stands for. Raises TypeError and ValueError."""
    match key:
        case ObjectKey():
            return key
        case str():
            return ObjectKey.parse(key)
        case str(namespace), str(name):
            return ObjectKey(namespace, name)
    metadata = _field(key, "metadata")
    expect(_field(metadata, "name"), "key", 'an ObjectKey, "namespace/name", or an object with a metadata.name', key)
    return ObjectKey(_field(metadata, "namespace") or "", _field(metadata, "name"))


def _field(obj: object, name: str) -> Any:
    return obj.get(name) if isinstance(obj, Mapping) else getattr(obj, name, None)
