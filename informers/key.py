"""`ObjectKey`: the namespace and name of an object.

Queues, indexes, tombstones, errors and log messages refer to objects by key. As in client-go, the string form of a key
is ``namespace/name``, or ``name`` for cluster-scoped objects.
"""

from collections.abc import Mapping, Sequence
from typing import Annotated, Any, NamedTuple, Protocol

from informers.redaction import brief_repr
from informers.support.arguments import checked
from workqueue.arguments import Rule


class ObjectKey(NamedTuple):
    """A namespace (empty for cluster-scoped objects) and a name.

    Keys are hashable and sortable, and compare equal to the tuple ``(namespace, name)``.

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
        """Parse the string form of a key, like client-go's ``SplitMetaNamespaceKey``. The inverse of ``str(key)``.

        :param text: ``namespace/name`` or ``name``
        :raises TypeError: `text` is not a string
        :raises ValueError: `text` has more than one slash, an empty name, or an empty namespace before a slash
        """
        # The type is checked by hand, because the `@checked` decorator would make `Lister.get`, which calls this
        # method, twice as slow.
        if not isinstance(text, str):
            raise TypeError(f"text: expected a string, got {brief_repr(text)}")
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


class Model(Protocol):
    """An instance of a typed class for a Kubernetes kind. Such classes have no common base, but each has `metadata`."""

    @property
    def metadata(self) -> object: ...


def _has_key(value: object) -> bool:
    match value:
        case str() | (str() | None, str()):
            return True
    name = _field(_field(value, "metadata"), "name")
    return isinstance(name, str) and name != ""


_KEY = Rule('an ObjectKey, "namespace/name", or an object with a metadata.name', _has_key)

type KeyLike = Annotated[ObjectKey | str | tuple[str, str] | Mapping[str, Any] | Model, _KEY]
"""An `ObjectKey`, the string form of a key, a (namespace, name) pair, or an object whose metadata gives the key."""


def as_key(key: Any) -> ObjectKey:
    """Convert a `KeyLike` to an `ObjectKey`. Every function that accepts a key calls this function.

    Raises TypeError if the value is not a `KeyLike`, and ValueError if it is a malformed string.
    """
    # An `ObjectKey` can be returned as it is, unless its namespace is None. That happens if the key was built from a
    # model's metadata. Such a key falls through to the `Sequence` case below, which replaces None by "".
    if type(key) is ObjectKey and key.namespace is not None:
        return key
    if isinstance(key, str):
        return ObjectKey.parse(key)
    checked.value(key, "key", _KEY)
    if isinstance(key, Sequence):
        return ObjectKey(key[0] or "", key[1])
    metadata = _field(key, "metadata")
    return ObjectKey(_field(metadata, "namespace") or "", _field(metadata, "name"))


def _field(obj: object, name: str) -> Any:
    return obj.get(name) if isinstance(obj, Mapping) else getattr(obj, name, None)
