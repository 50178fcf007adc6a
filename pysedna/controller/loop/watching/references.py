"""`named_by`: maps a changed object to the reconciled objects that refer to it by name, using a cache index."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from informers import Object, ObjectKey, SharedInformer
from informers.objects import from_object
from informers.support import checked, expect

type Name = str | ObjectKey | None
type Names = Callable[[Any], Name | Iterable[Name]]


@dataclass(frozen=True, slots=True)
class NamedBy:
    """The result of `named_by`. The manager turns it into a mapping later, once the controller's cache exists."""

    field: str | Names
    via: Any = None  # a `Watch`, which cannot be imported here because its module imports this module

    def bind(self, referrers: SharedInformer, model: type[Any], to_keys: Any) -> Callable[[Object], list[ObjectKey]]:
        """Add an index to the informer `referrers`, and return a mapping function for a watch that uses the index.

        `referrers` caches the objects that contain the references. The index maps each referenced object to the objects
        that refer to it. The returned function looks up a changed object in the index, and passes each referring object
        to `to_keys`.
        """
        if isinstance(self.field, str) and model is not Object:
            _check_path(msgspec.inspect.type_info(model), self.field.removeprefix(".").split("."))
        lister = referrers.lister
        index = f"named_by-{id(self)}-{id(model)}"  # several watches may share this index
        if index not in lister.index_names():
            referrers.add_index(index, lambda obj: [*self._targets(obj, model)])
        return lambda target: [key for obj in lister.by_index(index, str(target.key)) for key in to_keys(obj)]

    def _targets(self, obj: Object, model: type[Any]) -> Iterator[str]:
        if isinstance(self.field, str):
            return _keys(obj, self.field.removeprefix(".").split("."), obj.namespace)
        return _keys(self.field(from_object(obj, model)), (), obj.namespace)


@checked
def named_by(field: str | Names, *, via: object = None) -> NamedBy:
    """Return a mapping for `Watch`. It maps a watched object to the reconciled objects that refer to it by name.

    The referring objects are reconciled when the watched object is created, changed or deleted. A name refers to an
    object in the same namespace as the referring object, or to a cluster-scoped object. In controller-runtime, you
    would need a field index and a map function for this.

    A path in `field` uses the field names of the manifest, not the Python attribute names. If the controller's model
    class is a struct or dataclass and lacks the field, you get a ValueError when you add the controller.

    >>> from pysedna.controller import Watch
    >>> secrets = Watch(("v1", "Secret"), named_by("spec.volumes.secret.secretName"))
    >>> issuers = Watch(("cert-manager.io/v1", "Issuer"), named_by("spec.issuerRef"))
    >>> keys_of_issuers = Watch(("v1", "Secret"), named_by("spec.ca.secretName", via=issuers))

    :param field: the path of the reference, which may lead through lists. The value there is a name, or an object with
        ``name`` and optionally ``namespace``. Instead of a path, you can pass a fast function that takes the reconciled
        object and returns a name, an `ObjectKey`, several of these, or None
    :param via: another `Watch`, for an indirect reference such as Secret -> Issuer -> reconciled object. `field` is
        then read from the objects of `via` (the Issuers), and the mapping of `via` leads from them to the reconciled
        objects. The controller gets the watch `via` too, even if you do not list it in ``watches``
    :raises ValueError: the path has brackets or an empty field name
    """
    if isinstance(field, str) and ("[" in field or not all(field.removeprefix(".").split("."))):
        raise ValueError(f'field: expected a path without brackets such as "spec.secretName", got {field!r}')
    expect(via is None or hasattr(via, "map"), "via", "a Watch", via)
    return NamedBy(field, via)


def _check_path(schema: msgspec.inspect.Type, path: Sequence[str]) -> None:
    """Raise ValueError if `path` has a field that the model lacks. A misspelled path would silently match nothing."""
    match schema:
        case (
            msgspec.inspect.Metadata(type=inner)
            | msgspec.inspect.CollectionType(item_type=inner)
            | msgspec.inspect.UnionType(types=[inner, msgspec.inspect.NoneType()])
        ):
            _check_path(inner, path)
        case msgspec.inspect.StructType() | msgspec.inspect.DataclassType() if path:
            fields = {field.encode_name: field.type for field in schema.fields}
            if path[0] not in fields:
                raise ValueError(
                    f"named_by: {schema.cls.__name__} has no field {path[0]!r} in JSON; it has {', '.join(fields)}"
                )
            _check_path(fields[path[0]], path[1:])


def _keys(value: Any, path: Sequence[str], namespace: str) -> Iterator[str]:
    """Find the references at `path` in `value`, and yield the key of every object that they might refer to."""
    match value:
        case None:
            pass
        case ObjectKey():
            yield str(value)
        case str() if not path:
            yield from {value, str(ObjectKey(namespace, value))}  # the target may be cluster-scoped or namespaced
        case Mapping() if path:
            yield from _keys(value.get(path[0]), path[1:], namespace)
        case Mapping():
            yield from _keys(value.get("name"), (), value.get("namespace") or namespace)
        case Iterable() if not isinstance(value, str):
            for item in value:
                yield from _keys(item, path, namespace)
        case _:
            raise TypeError(f"named_by: expected {'an object' if path else 'a name'}, got {type(value).__name__}")
