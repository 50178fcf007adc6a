"""The table of built-in kinds, with what the store and discovery need to know about them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from pysedna.apiserver.store.types import ResourceType

__all__ = ["BUILT_IN", "BuiltIn", "plural_of", "split_api_version"]


@dataclass(frozen=True, slots=True)
class BuiltIn:
    """A built-in kind. `subresources` are those that an API server serves and this project supports."""

    resource: ResourceType
    short_names: tuple[str, ...]
    categories: tuple[str, ...]
    subresources: tuple[str, ...]
    returns_deleted: bool
    """Whether a delete returns the object instead of a Status."""


# Columns: apiVersion, kind, short names ("-" for none), and words:
#   cluster     cluster-scoped
#   generation  the server sets metadata.generation
#   all         included in `kubectl get all`
#   returned    a delete returns the object
#   any other   a subresource
_TABLE = """
v1                            ConfigMap                        cm
v1                            Endpoints                        ep
v1                            Event                            ev
v1                            LimitRange                       limits
v1                            Namespace                        ns        cluster status finalize
v1                            Node                             no        cluster status
v1                            PersistentVolume                 pv        cluster status returned
v1                            PersistentVolumeClaim            pvc       status returned
v1                            Pod                              po        status binding generation all returned
v1                            PodTemplate                      -         returned
v1                            ReplicationController            rc        status scale generation all
v1                            ResourceQuota                    quota     status returned
v1                            Secret                           -
v1                            Service                          svc       status all returned
v1                            ServiceAccount                   sa        returned
admissionregistration.k8s.io/v1 MutatingWebhookConfiguration   -         cluster generation
admissionregistration.k8s.io/v1 ValidatingAdmissionPolicy      -         cluster status generation
admissionregistration.k8s.io/v1 ValidatingAdmissionPolicyBinding -       cluster generation
admissionregistration.k8s.io/v1 ValidatingWebhookConfiguration -         cluster generation
apiextensions.k8s.io/v1       CustomResourceDefinition         crd,crds  cluster status generation
apiregistration.k8s.io/v1     APIService                       -         cluster status
apps/v1                       ControllerRevision               -
apps/v1                       DaemonSet                        ds        status generation all
apps/v1                       Deployment                       deploy    status scale generation all
apps/v1                       ReplicaSet                       rs        status scale generation all
apps/v1                       StatefulSet                      sts       status scale generation all
autoscaling/v2                HorizontalPodAutoscaler          hpa       status all
batch/v1                      CronJob                          cj        status generation all
batch/v1                      Job                              -         status generation all
certificates.k8s.io/v1        CertificateSigningRequest        csr       cluster status approval
coordination.k8s.io/v1        Lease                            -
discovery.k8s.io/v1           EndpointSlice                    -         generation
events.k8s.io/v1              Event                            ev
networking.k8s.io/v1          Ingress                          ing       status generation
networking.k8s.io/v1          IngressClass                     -         cluster generation
networking.k8s.io/v1          NetworkPolicy                    netpol    generation
node.k8s.io/v1                RuntimeClass                     -         cluster
policy/v1                     PodDisruptionBudget              pdb       status generation
rbac.authorization.k8s.io/v1  ClusterRole                      -         cluster
rbac.authorization.k8s.io/v1  ClusterRoleBinding               -         cluster
rbac.authorization.k8s.io/v1  Role                             -
rbac.authorization.k8s.io/v1  RoleBinding                      -
scheduling.k8s.io/v1          PriorityClass                    pc        cluster generation
storage.k8s.io/v1             CSIDriver                        -         cluster returned
storage.k8s.io/v1             CSINode                          -         cluster status returned
storage.k8s.io/v1             StorageClass                     sc        cluster returned
storage.k8s.io/v1             VolumeAttachment                 -         cluster status returned
"""
_TRAITS = frozenset({"cluster", "generation", "all", "returned"})

_POD_FIELDS = (
    "spec.nodeName",
    "spec.restartPolicy",
    "spec.schedulerName",
    "spec.serviceAccountName",
    "status.nominatedNodeName",
    "status.phase",
    "status.podIP",
)
_EVENT_FIELDS = (
    "involvedObject.apiVersion",
    "involvedObject.fieldPath",
    "involvedObject.kind",
    "involvedObject.name",
    "involvedObject.namespace",
    "involvedObject.resourceVersion",
    "involvedObject.uid",
    "reason",
    "reportingComponent",
    "type",
)
_FIELDS: Mapping[str, tuple[str, ...]] = {
    "Pod": _POD_FIELDS,
    "Event": _EVENT_FIELDS,
    "Namespace": ("status.phase",),
    "Node": ("spec.unschedulable",),
    "ReplicaSet": ("status.replicas",),
    "Secret": ("type",),
    "Service": ("spec.clusterIP", "spec.type"),
}

_STATUS_KEEPS: Mapping[str, tuple[str, ...]] = {
    "Deployment": ("labels",),
    "Pod": ("deletionTimestamp", "ownerReferences"),
}


def _built_in(line: str) -> BuiltIn:
    api_version, kind, short, *words = line.split()
    group, version = split_api_version(api_version)
    subresources = tuple(sorted(set(words) - _TRAITS))
    resource = ResourceType(
        group,
        version,
        kind,
        plural_of(kind),
        namespaced="cluster" not in words,
        subresources=frozenset({"status", "finalize"} & set(words)),
        generation="generation" in words,
        annotations_generation=kind == "Deployment",
        status_metadata=kind != "CustomResourceDefinition",
        status_keeps=_STATUS_KEEPS.get(kind, ()),
        status_at_creation=kind == "Node",
        graceful=kind == "Pod",
        unconditional_update=kind not in ("Lease", "CustomResourceDefinition"),
        fields=_FIELDS.get(kind, ()),
    )
    short_names = () if short == "-" else tuple(short.split(","))
    return BuiltIn(resource, short_names, ("all",) * ("all" in words), subresources, "returned" in words)


def plural_of(kind: str) -> str:
    """Return the regular English plural of a kind in lower case, which is the name of its resource."""
    name = kind.lower()
    if name == "endpoints":
        return name
    if name.endswith(("s", "x", "ch", "sh")):
        return f"{name}es"
    if name.endswith("y") and name[-2:-1] not in "aeiou":
        return f"{name[:-1]}ies"
    return f"{name}s"


def split_api_version(api_version: str) -> tuple[str, str]:
    """Return the group ("" for the core group) and the version."""
    group, _, version = api_version.rpartition("/")
    return group, version


BUILT_IN: Mapping[tuple[str, str], BuiltIn] = {
    (kind.resource.api_version, kind.resource.kind): kind for kind in map(_built_in, _TABLE.strip().splitlines())
}
"""The built-in kinds by apiVersion and kind."""
