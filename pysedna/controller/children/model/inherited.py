"""Finds the labels and annotations of deployment tools that a child has inherited from its owner. No I/O.

Argo CD, Flux, Helm and ``kubectl apply --prune`` put labels or annotations on the objects that they deploy, and later
delete the objects that have them. Reconcile functions often pass all labels and annotations of the owner on to the
children. The tool would then take a child for its own object, and delete a child that we have promised to keep.

Only an owner reference protects such a child. Any child can lose its reference, for example through
``kubectl delete --cascade=orphan``, so we drop the tools' own labels and annotations from all children. The label
`INSTANCE` also has other uses, such as in selectors, so we drop that label only from a child without a reference.
"""

from collections.abc import Mapping
from typing import Any

from informers import Json, Object

INSTANCE = "app.kubernetes.io/instance"  # with "label tracking", Argo CD recognizes its objects by this label
_ABSENT = object()
_OF_TOOLS = {
    "labels": frozenset(
        (
            "argocd.argoproj.io/instance",
            "applyset.kubernetes.io/part-of",
            *(f"{tool}.toolkit.fluxcd.io/{part}" for tool in ("helm", "kustomize") for part in ("name", "namespace")),
        )
    ),
    "annotations": frozenset(
        (
            *("argocd.argoproj.io/installation-id", "argocd.argoproj.io/tracking-id"),
            *("meta.helm.sh/release-name", "meta.helm.sh/release-namespace"),
            "kubectl.kubernetes.io/last-applied-configuration",
        )
    ),
}


def inherited(metadata: Mapping[str, Any], owner: Object, *, is_referenced: bool) -> list[tuple[str, str]]:
    """Return what a child with this metadata must not have, as pairs such as ("labels", NAME).

    :param is_referenced: whether the child has an owner reference to `owner`
    """
    return [
        (part, name)
        for part in _OF_TOOLS
        if metadata.get(part)
        for name in metadata[part]
        if name in _OF_TOOLS[part] or (name == INSTANCE and part == "labels" and not is_referenced)
        if metadata[part][name] == getattr(owner, part).get(name, _ABSENT)
    ]


def is_same_apart_from_marks(first: Mapping[str, Any], second: Mapping[str, Any]) -> bool:
    """Return whether two metadata differ at most in the labels and annotations that `inherited` looks for."""

    def others(metadata: Mapping[str, Any], part: str) -> Json:
        items = (metadata.get(part) or {}).items()
        return {name: value for name, value in items if name not in _OF_TOOLS[part] and name != INSTANCE}

    return all(others(first, part) == others(second, part) for part in _OF_TOOLS)


def without_inherited(metadata: Json, owner: Object, *, is_referenced: bool) -> Json:
    """Return `metadata` without what `inherited` finds. The argument is not changed."""
    for part, unwanted in inherited(metadata, owner, is_referenced=is_referenced):
        rest = {name: value for name, value in metadata[part].items() if name != unwanted}
        metadata = metadata | {part: rest} if rest else {name: metadata[name] for name in metadata if name != part}
    return metadata
