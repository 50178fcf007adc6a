"""The annotations that keep Helm, Flux and Argo CD from deleting an object.

Deleting a CRD deletes all objects of its kind, and with them their children and data. Deleting a Namespace deletes
everything in it. So neither may go just because the release or the application that installed it is removed.
"""

from typing import Any

_ARGO_CD = "argocd.argoproj.io/sync-options"


def with_keep_annotations(manifest: dict[str, Any]) -> dict[str, Any]:
    """Return a copy of `manifest` that Helm, Flux and Argo CD never delete. Other options for Argo CD are preserved."""
    annotations = manifest["metadata"].get("annotations") or {}
    given = [option.strip() for option in annotations.get(_ARGO_CD, "").split(",")]
    others = [option for option in given if option and not option.startswith(("Delete=", "Prune="))]
    keep = {
        "helm.sh/resource-policy": "keep",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
        _ARGO_CD: ",".join([*others, "Delete=false", "Prune=false"]),
    }
    return manifest | {"metadata": manifest["metadata"] | {"annotations": annotations | keep}}
