"""Mounts a Model whose URL is `oci://REFERENCE` as an image volume. Does no I/O.

The kubelet pulls and caches the image, with the pod's `imagePullSecrets`. So such a Model needs neither our downloader
nor a host path.
"""

import re
from collections.abc import Mapping
from typing import Any

from pysedna.sedna.jobs.children.fields import mapping_at, mappings_in
from pysedna.sedna.jobs.children.problems import NO_IMAGE_VOLUMES, Problem

SYNTAX = "oci://REGISTRY/NAME:TAG or oci://REGISTRY/NAME@DIGEST, with the name in lower case"
UNSUPPORTED = Problem(
    NO_IMAGE_VOLUMES,
    "an oci:// Model needs image volumes, which this cluster's API server drops: use Kubernetes 1.35 or newer, or turn "
    "on the feature gate ImageVolume",
)
_PART = r"[a-z0-9]+([._-]+[a-z0-9]+)*"
_URL = re.compile(
    rf"(?i:oci)://(?P<reference>([A-Za-z0-9.-]+(:\d+)?/)?{_PART}(/{_PART})*(:\w[\w.-]*)?(@sha\d+:[0-9a-f]{{64,}})?)",
    re.ASCII,
)
_VOLUME, _MOUNTS = "sedna-model-", "/sedna-models"


def is_image(url: str) -> bool:
    """Return whether this URL has the scheme of an image."""
    return url.lower().startswith("oci:")


def reference_of(url: str) -> str:
    """Return the reference of the image at a URL, or "" if the URL is malformed."""
    found = _URL.fullmatch(url)
    return found["reference"] if found else ""


def volume_and_mount(number: int, reference: str) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return an image volume for a Model, and the read-only mount of that volume.

    :param number: the position of the Model among the worker's Models that are images, starting at 0.
    :param reference: the image to pull.
    """
    name = f"{_VOLUME}{number}"
    mount = {"name": name, "mountPath": f"{_MOUNTS}/{number}", "readOnly": True}
    return {"name": name, "image": {"reference": reference}}, mount


def is_unsupported_by_runtime(container_status: Mapping[str, Any]) -> bool:
    """Return whether a container cannot start because its node's containerd does not support image volumes.

    Before version 2.1, containerd treats an image volume as a host path that is empty, and fails to create that path.
    """
    return 'failed to mkdir ""' in str(mapping_at(container_status, "state", "waiting").get("message"))


def mounts_a_model(pod_spec: Mapping[str, Any]) -> bool:
    """Return whether a pod spec has an image volume that the manager has added for a Model."""
    return any(
        str(each.get("name")).startswith(_VOLUME) and each.get("image") for each in mappings_in(pod_spec, "volumes")
    )
