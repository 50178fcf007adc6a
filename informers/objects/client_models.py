"""Maps the model classes of the official Kubernetes client to their kinds, and creates instances of these classes.

Since release 37 of the official client, its models are pydantic classes. In earlier releases, they are generated
classes with an `openapi_types` table. The async clients have their own copies of the classes.
"""

import re
from collections.abc import Callable
from importlib import import_module
from typing import Any

import msgspec

_PACKAGES = ("kubernetes.client", "kubernetes.aio.client", "kubernetes_asyncio.client")
# The class name of a model contains the version and the kind, as in "V1Pod". If two API groups would have the same
# class name, the name also starts with the group, as in "EventsV1Event".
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


def client_package(cls: type) -> str | None:
    """Return the package of the Kubernetes client that defines a model class, or None for any other class."""
    return next((package for package in _PACKAGES if cls.__module__.startswith(f"{package}.")), None)


def official_kind(name: str) -> tuple[str, str] | None:
    """Return (api_version, kind) for the name of a model, such as "EventsV1Event", or None if the kind is unknown."""
    if name == "V1Eviction":  # lifecycle.k8s.io also has an Eviction, and only the version tells the two apart
        return "policy/v1", "Eviction"
    if match := _NAME.fullmatch(name):
        prefix, version, kind = match.groups()
        for group, kinds in _KINDS_BY_GROUP.items():
            if kind in kinds.split() and (group or "core").startswith(prefix.lower()):
                return f"{group}/{version.lower()}".lstrip("/"), kind
    return None


def model_builder[S](cls: type[S]) -> Callable[[dict[str, Any]], S] | None:
    """Return a function that creates an instance of `cls` from plain data, or None if `cls` is not a model class."""
    # Create the official client's models with `from_dict`. Unlike `model_validate`, `from_dict` skips unknown fields.
    if hasattr(cls, "openapi_types"):
        return getattr(cls, "from_dict", lambda data: _deserialize(cls, data))
    # For any other pydantic model, encode the data as JSON and let the model parse that JSON. The data has strings for
    # times and enums. A model in pydantic's strict mode accepts such strings in JSON, but rejects them in a dict.
    if validate := getattr(cls, "model_validate_json", None):
        return lambda data: validate(msgspec.json.encode(data))
    return None


class _Response:
    """A stand-in for an HTTP response. The deserializer of older official clients reads only its `data`."""

    def __init__(self, data: bytes) -> None:
        self.data = data


def _deserialize[S](cls: type[S], data: dict[str, Any]) -> S:
    """Create an instance of a model class that cannot deserialize itself, with the `ApiClient` of the same package."""
    package = import_module(next(filter(None, map(client_package, cls.__mro__)), _PACKAGES[0]))
    # Skip the constructor, which creates a connection pool, and in an async client needs a running event loop.
    api_client = object.__new__(package.ApiClient)
    api_client.configuration = package.Configuration()
    model: S = api_client.deserialize(_Response(msgspec.json.encode(data)), cls)
    return model
