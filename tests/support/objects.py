"""Manifests for tests."""

from collections.abc import Mapping
from typing import Any


def pod(
    name: str = "p",
    *,
    namespace: str | None = None,
    uid: str | None = None,
    version: int | str | None = None,
    labels: Mapping[str, str] | None = None,
    annotations: Mapping[str, str] | None = None,
    metadata: Mapping[str, Any] | None = None,
    status: Mapping[str, Any] | None = None,
    **spec: Any,
) -> dict[str, Any]:
    """Return a pod that an API server accepts, with one container "main". What is not given is left out.

    :param version: its resourceVersion.
    :param metadata: further fields of its metadata.
    :param spec: fields of its spec, such as ``nodeName="node-1"`` or other ``containers``.
    """
    fields = {
        "name": name,
        "namespace": namespace,
        "uid": uid,
        "resourceVersion": None if version is None else str(version),
        "labels": None if labels is None else dict(labels),
        "annotations": None if annotations is None else dict(annotations),
        **(metadata or {}),
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {key: value for key, value in fields.items() if value is not None},
        "spec": {"containers": [{"name": "main", "image": "busybox:1"}], **spec},
        **({} if status is None else {"status": dict(status)}),
    }
