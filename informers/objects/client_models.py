"""The models of the official client: which kind they stand for, and how to create them.

The models are pydantic classes since release 37 of the client; before that, they are generated classes with an
`openapi_types` table.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, TypeVar

import msgspec

S = TypeVar("S")

# The name of a model has its version and kind, but its group only where two groups use the same name.
_NAME = re.compile(r"([A-Za-z]*?)(V\d+(?:(?:alpha|beta)\d+)?)(\w+)")
_KINDS_BY_GROUP = {
    "": (
        "Binding ComponentStatus ConfigMap Endpoints Event LimitRange Namespace Node PersistentVolume "
        "PersistentVolumeClaim Pod PodTemplate ReplicationController ResourceQuota Secret Service ServiceAccount"
    ),
    "admissionregistration.k8s.io": (
        "MutatingAdmissionPolicy MutatingAdmissionPolicyBinding MutatingWebhookConfiguration "
        "ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding ValidatingWebhookConfiguration"
    ),
    "apiextensions.k8s.io": "CustomResourceDefinition",
    "apiregistration.k8s.io": "APIService",
    "apps": "ControllerRevision DaemonSet Deployment ReplicaSet StatefulSet",
    "authentication.k8s.io": "SelfSubjectReview TokenRequest TokenReview",
    "authorization.k8s.io": (
        "LocalSubjectAccessReview SelfSubjectAccessReview SelfSubjectRulesReview SubjectAccessReview"
    ),
    "autoscaling": "HorizontalPodAutoscaler Scale",
    "batch": "CronJob Job",
    "certificates.k8s.io": "CertificateSigningRequest ClusterTrustBundle PodCertificateRequest",
    "coordination.k8s.io": "Lease LeaseCandidate",
    "discovery.k8s.io": "EndpointSlice",
    "events.k8s.io": "Event",
    "flowcontrol.apiserver.k8s.io": "FlowSchema PriorityLevelConfiguration",
    "internal.apiserver.k8s.io": "StorageVersion",
    "lifecycle.k8s.io": "Eviction EvictionRequest",
    "networking.k8s.io": "IPAddress Ingress IngressClass NetworkPolicy ServiceCIDR",
    "node.k8s.io": "RuntimeClass",
    "policy": "PodDisruptionBudget",
    "rbac.authorization.k8s.io": "ClusterRole ClusterRoleBinding Role RoleBinding",
    "resource.k8s.io": (
        "DeviceClass DeviceTaintRule ResourceClaim ResourceClaimTemplate ResourcePoolStatusRequest ResourceSlice"
    ),
    "scheduling.k8s.io": "CompositePodGroup PodGroup PriorityClass Workload",
    "storage.k8s.io": "CSIDriver CSINode CSIStorageCapacity StorageClass VolumeAttachment VolumeAttributesClass",
    "storagemigration.k8s.io": "StorageVersionMigration",
}


def official_kind(name: str) -> tuple[str, str] | None:
    """Return (api_version, kind) for the name of a model, such as "EventsV1Event"; None if it is no known kind."""
    if name == "V1Eviction":  # only the version tells it from that of lifecycle.k8s.io
        return "policy/v1", "Eviction"
    if match := _NAME.fullmatch(name):
        prefix, version, kind = match.groups()
        for group, kinds in _KINDS_BY_GROUP.items():
            if kind in kinds.split() and (group or "core").startswith(prefix.lower()):
                return f"{group}/{version.lower()}".lstrip("/"), kind
    return None


def model_builder(cls: type[S]) -> Callable[[dict[str, Any]], S] | None:
    """Return a function that creates a model from plain data; None if `cls` is not a model class."""
    if hasattr(cls, "openapi_types"):  # unlike `model_validate`, their `from_dict` skips unknown fields
        return getattr(cls, "from_dict", lambda data: _deserialize(cls, data))
    if validate := getattr(cls, "model_validate_json", None):  # strict models take times and enums only from JSON
        return lambda data: validate(msgspec.json.encode(data))
    return None


class _Response:
    """The only part of an HTTP response that the old deserializer reads."""

    def __init__(self, data: bytes) -> None:
        self.data = data


def _deserialize(cls: type[S], data: dict[str, Any]) -> S:
    """Create a generated model, which only the `ApiClient` of the same release can do."""
    from kubernetes.client import ApiClient, Configuration

    api_client: Any = ApiClient(Configuration())
    try:
        model: S = api_client.deserialize(_Response(msgspec.json.encode(data)), cls)
        return model
    finally:
        api_client.close()
