"""`Desired`: the validated and normalized manifest of a desired child. This module does no I/O."""

import hashlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import msgspec

from informers import GroupVersionKind, Json, Object, ObjectKey
from pysedna.controller.children.model.inherited import without_inherited
from pysedna.controller.children.model.order import CRD
from pysedna.controller.children.model.stateful_sets import STATEFUL_SET, templates
from pysedna.controller.children.model.tracking import ChildId, Owner, without_tracking
from pysedna.controller.loop.watching.watches import Owns

type Address = tuple[str, str]  # a scope (usually a namespace) and a name, by which one object can refer to another
_ANYWHERE, _NAMESPACES = "*", "/"

_COPIED = ("labels", "annotations", "finalizers", "ownerReferences")
_SET_BY_SERVER = (
    *("creationTimestamp", "deletionGracePeriodSeconds", "deletionTimestamp", "generation", "managedFields"),
    *("resourceVersion", "selfLink", "uid"),
)
_METADATA = frozenset(("name", "generateName", "namespace", *_COPIED, *_SET_BY_SERVER))


@dataclass(frozen=True, slots=True)
class Desired:
    """A child that was passed to `Context.apply_children`.

    :param manifest: the child without tracking labels and annotations, status, and the fields that the server sets
    :param digest: a hash of the manifest. It is stored in the child, to show whether the manifest has changed since the
        last apply. Restoring the owner from a backup does not change the digest
    :param owns: the `Owns` options of the child's kind
    :param scalable: whether the kind has the scale subresource
    :param confidential_field: the name of a top-level map, such as a Secret's data, whose values are never hashed
    :param read: the stored child, if the reconcile function has read it and passed it to `apply_children`. The
        manifest is then not applied, and only `edit` is written
    :param edit: a merge patch with the changes that the reconcile function has made to `read`
    """

    id: ChildId
    manifest: Json
    digest: str
    owns: Owns
    scalable: bool = False
    confidential_field: str = ""
    read: Object | None = None
    edit: Json | None = None

    @property
    def kind(self) -> GroupVersionKind:
        """The API version and the kind of the manifest."""
        return GroupVersionKind(self.manifest["apiVersion"], self.manifest["kind"])


def desired(
    child: Json,
    owner: Owner,
    owns: Owns,
    *,
    namespaced: bool,
    scalable: bool = False,
    normalize: Callable[[Json], None] = lambda manifest: None,
    confidential_field: str = "",
) -> Desired:
    """Validate and normalize `child`. Its name and namespace default to the name and namespace of `owner`.

    `normalize` and `confidential_field` come from the `KindRules` of the child. An invalid child raises ValueError or
    TypeError.
    """
    manifest = _normal({name: value for name, value in child.items() if name != "status"})
    given, kind = manifest.get("metadata") or {}, manifest["kind"]
    if unknown := given.keys() - _METADATA:
        raise ValueError(
            f"a child {kind} has the unknown field metadata.{min(unknown)}; "
            f"expected name, namespace, {', '.join(_COPIED[:-1])} or {_COPIED[-1]}"
        )
    if given.get("generateName") and not given.get("name"):
        raise ValueError(f"a child {kind} needs a metadata.name: one with generateName cannot be found again")
    key = ObjectKey(
        given.get("namespace") or owner.obj.namespace if namespaced else "", given.get("name") or owner.obj.name
    )
    if namespaced and not key.namespace:
        raise ValueError(f"a child {kind} needs a metadata.namespace: {owner} has none")
    # A manifest with a uid was copied from a stored object. The copied finalizers and owner references belong to that
    # object, so keep only the copied labels and annotations.
    metadata = {name: given[name] for name in _COPIED[: 2 if given.get("uid") else 4] if given.get(name)}
    if metadata:  # if the child gets no owner reference, `plan` drops more
        metadata = without_inherited(metadata, owner.obj, is_referenced=True)
    manifest["metadata"] = metadata
    # The claims of a StatefulSet get the metadata of their template, and normally have no owner reference.
    if (manifest["apiVersion"], kind) == STATEFUL_SET:
        for template in (each for each in templates(manifest.get("spec", {})).values() if "metadata" in each):
            template["metadata"] = without_inherited(template["metadata"], owner.obj, is_referenced=False)
    owners = [other for other in metadata.pop("ownerReferences", ()) if other.get("uid") != owner.obj.uid]
    child_id = ChildId(manifest["apiVersion"].rpartition("/")[0], kind, key)
    normalize(manifest)
    _drop_placeholders(child_id, manifest)
    public = manifest | {confidential_field: sorted(manifest[confidential_field])} if confidential_field else manifest
    digest = hashlib.sha256(msgspec.json.encode(public, order="sorted")).hexdigest()[:32]
    metadata["name"] = key.name
    if namespaced:
        metadata["namespace"] = key.namespace
    if owners:
        metadata["ownerReferences"] = owners
    return Desired(child_id, manifest, digest, owns, scalable, confidential_field)


def references(obj: Json) -> set[Address]:
    """Return the addresses (pairs of scope and name) of the objects that `obj` may depend on.

    These objects are the Namespace of `obj`, and the objects named in fields such as secretName.
    """
    namespace = obj["metadata"].get("namespace", "")
    names = {name for field, value in obj.items() if field != "metadata" for name in _names(value)}
    places = (namespace, "") if namespace else (_ANYWHERE,)
    return {(_NAMESPACES, namespace), *((place, name) for place in places for name in names)}


def addresses(child: ChildId) -> list[Address]:
    """Return the addresses (pairs of scope and name) by which another object can refer to `child`."""
    places = [_NAMESPACES] if child.group_kind == ("", "Namespace") else [child.key.namespace, _ANYWHERE]
    return [(place, child.key.name) for place in places]


def _names(value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        for name, item in value.items():
            if isinstance(item, str):
                if name == "name" or name.endswith("Name"):
                    yield item
            elif name != "metadata":
                yield from _names(item)
    elif isinstance(value, list):
        for item in value:
            yield from _names(item)


def _normal(value: Json | list[Any]) -> Any:
    """Return a copy of `value` without nulls, and without tracking labels and annotations at any depth.

    Nulls are removed because None means "not set", as in a model class. Applying a null would instead take the field
    from its field manager and reset the field.

    Tracking annotations are removed at any depth because they could end up in a pod template. There, each change to
    their values would restart the pods.
    """
    if isinstance(value, list):
        return [_normal(item) if type(item) in (dict, list) else item for item in value]
    result = {
        name: _normal(item) if type(item) in (dict, list) else item for name, item in value.items() if item is not None
    }
    if "metadata" in result and isinstance(result["metadata"], dict):
        result["metadata"] = without_tracking(result["metadata"])
    return result


def _drop_placeholders(child: ChildId, manifest: Json) -> None:
    """Remove the empty placeholder values that another controller fills in, so that our apply does not reset them."""
    spec, clients = manifest.get("spec", {}), []
    if child.group_kind == ("rbac.authorization.k8s.io", "ClusterRole"):
        if manifest.get("aggregationRule") and manifest.get("rules") == []:
            del manifest["rules"]
    elif child.group == "admissionregistration.k8s.io":
        clients = [hook.get("clientConfig", {}) for hook in manifest.get("webhooks", ())]
    elif child.group_kind == CRD:
        clients = [spec.get("conversion", {}).get("webhook", {}).get("clientConfig", {})]
    elif child.group_kind == ("apiregistration.k8s.io", "APIService"):
        clients = [spec]
    for client in clients:
        if client.get("caBundle") in ("", "Cg=="):  # "Cg==" is a newline, the placeholder of older Kubebuilder projects
            del client["caBundle"]
