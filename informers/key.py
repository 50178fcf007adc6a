"""`ObjectKey`: the namespace and name of an object.

Queues, indexes, tombstones, errors and log messages refer to objects by key. The text form is client-go's:
``namespace/name``, or ``name`` for cluster-scoped objects.
"""

from __future__ import annotations

from typing import NamedTuple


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


def as_key(key: ObjectKey | str) -> ObjectKey:
    """Convert a key in either form to an `ObjectKey`. Raises ValueError as `ObjectKey.parse` does."""
    if isinstance(key, str):
        return ObjectKey.parse(key)
    return ObjectKey(*key) if type(key) is tuple else key  # a plain tuple equals a key, but lacks its attributes
