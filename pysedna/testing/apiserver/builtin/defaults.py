"""Default values for the built-in kinds. Only the defaults that kubectl and controllers rely on are implemented.

`set_defaults` adds the ordinary defaults. The field manager that writes the object owns these values.
`set_server_fields` adds the values that the API server sets when it stores the object. These values have no owner.
"""

import base64
from collections.abc import Callable
from typing import Any

from informers import Json
from pysedna.testing.apiserver.builtin.reading import empty
from pysedna.testing.apiserver.builtin.types import type_of
from pysedna.testing.apiserver.store.types import ResourceType

type _Default = Json | Callable[[Json], Json]
"""Defaults for one part of an object: either values for its missing fields, or a function that adds such values."""
_POD_SPEC = {
    "restartPolicy": "Always",
    "terminationGracePeriodSeconds": 30,
    "dnsPolicy": "ClusterFirst",
    "securityContext": {},
    "schedulerName": "default-scheduler",
}
_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
_FILES = ("configMap", "downwardAPI", "projected", "secret")
"""The volume sources that have a `defaultMode` for their files."""


def set_defaults(resource: ResourceType, obj: Json) -> Json:
    """Return an object with the default values of its kind. Existing values are kept."""
    for path, default in _DEFAULTS.get(resource.qualified, {}).items():
        obj = _default_at(obj, path, default)
    return obj


def set_server_fields(resource: ResourceType, obj: Json) -> Json:
    """Return the object with the values that a real API server adds during admission and storage.

    `set_defaults` must already have been applied to the object.
    """
    name = type_of(resource.api_version, resource.kind)
    if name is not None:
        obj = {**empty(name), **obj}  # the store drops the status of a new object, but clients expect an empty status
    complete = _COMPLETIONS.get(resource.qualified)
    return obj if complete is None else complete(obj)


def _default_at(value: Any, path: str, default: _Default) -> Any:
    """Set defaults in the object at a dotted path, if that object exists.

    If the path leads through a list, the rest of the path is followed in every item of the list.
    """
    if isinstance(value, list):
        return [_default_at(item, path, default) for item in value]
    if not path:
        return default(value) if callable(default) else _with(value, **default)
    name, _, rest = path.partition(".")
    return value if value.get(name) is None else {**value, name: _default_at(value[name], rest, default)}


def _with(obj: Any, **defaults: Any) -> Json:
    return {**defaults, **(obj or {})}


def _pod(obj: Json) -> Json:
    return {**obj, "spec": _with(pod_spec(obj.get("spec") or {}), enableServiceLinks=True)}


def _complete_pod(obj: Json) -> Json:
    spec = _with(obj["spec"], preemptionPolicy="PreemptLowerPriority", priority=0)
    return {**obj, "spec": spec, "status": _with(obj["status"], phase="Pending")}


def pod_spec(spec: Json) -> Json:
    """Return a pod spec with its default values. Also used for pod templates."""
    spec = {**_POD_SPEC, **spec}
    for field in ("containers", "initContainers"):
        if field in spec:
            spec[field] = [_container(item) for item in spec[field]]
    if spec.get("volumes"):
        spec["volumes"] = [_volume(item) for item in spec["volumes"]]
    return spec


def _volume(volume: Json) -> Json:
    files = {name: _with(volume[name], defaultMode=0o644) for name in _FILES if volume.get(name) is not None}
    return dict(_default_at({**volume, **files}, "hostPath", {"type": ""}))


def _container(container: Json) -> Json:
    image = str(container.get("image") or "")
    tag = image.rpartition("/")[2].partition(":")[2]
    container = _with(
        container,
        resources={},
        terminationMessagePath="/dev/termination-log",
        terminationMessagePolicy="File",
        imagePullPolicy="Always" if tag in ("", "latest") and "@" not in image else "IfNotPresent",
    )
    if container.get("ports"):
        container["ports"] = [_with(port, protocol="TCP") for port in container["ports"]]
    for name in _PROBES:
        if container.get(name):
            container[name] = _probe(container[name])
    return container


def _probe(probe: Json) -> Json:
    probe = _with(probe, timeoutSeconds=1, periodSeconds=10, successThreshold=1, failureThreshold=3)
    if probe.get("httpGet"):
        probe["httpGet"] = _with(probe["httpGet"], path="/", scheme="HTTP")
    return probe


def _template(spec: Json) -> Json:
    template = spec.get("template") or {}
    return {**spec, "template": {**template, "spec": pod_spec(template.get("spec") or {})}}


def _strategy(**rolling_update: Any) -> _Default:
    def default(strategy: Json) -> Json:
        strategy = _with(strategy, type="RollingUpdate")
        if strategy["type"] == "RollingUpdate":
            strategy["rollingUpdate"] = _with(strategy.get("rollingUpdate"), **rolling_update)
        return strategy

    return default


def _replication_controller(obj: Json) -> Json:
    labels = obj["spec"].get("template", {}).get("metadata", {}).get("labels")
    if not labels:
        return obj
    return {**obj, "metadata": _with(obj["metadata"], labels=labels), "spec": _with(obj["spec"], selector=labels)}


def _role_binding(obj: Json) -> Json:
    def set_group(reference: Json) -> Json:
        if reference.get("apiGroup") or reference.get("kind") == "ServiceAccount":
            return reference
        return {**reference, "apiGroup": "rbac.authorization.k8s.io"}

    return dict(_default_at(_default_at(obj, "roleRef", set_group), "subjects", set_group))


def _device_request(request: Json) -> Json:
    return request if request.get("allocationMode") == "All" else _with(request, allocationMode="ExactCount", count=1)


def _complete_volume(obj: Json) -> Json:
    return {**obj, "status": _with(obj["status"], phase="Pending")}


def _job(obj: Json) -> Json:
    spec = _with(obj.get("spec"), backoffLimit=6, completionMode="NonIndexed", suspend=False, manualSelector=False)
    if "completions" not in spec and "parallelism" not in spec:
        spec["completions"] = 1
    policy = "Failed" if "podFailurePolicy" in spec else "TerminatingOrFailed"
    spec = _template(_with(spec, parallelism=1, podReplacementPolicy=policy))
    labels = (spec["template"].get("metadata") or {}).get("labels")
    metadata = {"labels": labels, **obj["metadata"]} if labels else obj["metadata"]
    return {**obj, "metadata": metadata, "spec": spec}


def set_job_selector(job: Json) -> Json:
    """Return a new Job with the generated labels and selector that identify its pods.

    A Job that sets manualSelector is returned unchanged.
    """
    metadata, spec = job["metadata"], job["spec"]
    if spec["manualSelector"]:
        return job
    identity = {"batch.kubernetes.io/controller-uid": metadata["uid"]}
    names = {"batch.kubernetes.io/job-name": metadata["name"], "job-name": metadata["name"]}
    template = spec["template"]
    given = template.get("metadata") or {}
    labels = {**(given.get("labels") or {}), **identity, "controller-uid": metadata["uid"], **names}
    template = {**template, "metadata": {**given, "labels": labels}}
    return {**job, "spec": {**spec, "selector": {"matchLabels": identity}, "template": template}}


def _autoscaler(obj: Json) -> Json:
    cpu = {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 80}}
    spec = _with(obj.get("spec"), minReplicas=1, metrics=[{"type": "Resource", "resource": cpu}])
    return {**obj, "spec": spec}


def _service(obj: Json) -> Json:
    spec = _with(obj.get("spec"), type="ClusterIP", sessionAffinity="None")
    ports = spec.get("ports")
    if isinstance(ports, list):
        spec["ports"] = [
            {"protocol": "TCP", **port, "targetPort": port.get("targetPort") or port.get("port")} for port in ports
        ]
    if spec["type"] != "ExternalName":
        spec = _with(spec, internalTrafficPolicy="Cluster")
    if spec.get("externalIPs") or spec["type"] in ("LoadBalancer", "NodePort"):
        spec = _with(spec, externalTrafficPolicy="Cluster")
    if spec["sessionAffinity"] == "ClientIP":
        spec = _with(spec, sessionAffinityConfig={"clientIP": {"timeoutSeconds": 10800}})
    else:
        spec.pop("sessionAffinityConfig", None)
    return {**obj, "spec": spec}


def _complete_service(obj: Json) -> Json:
    spec = dict(obj["spec"])
    if spec.get("clusterIP") == "None":
        spec["clusterIPs"] = ["None"]
    if spec["type"] != "ExternalName":
        spec = _with(spec, ipFamilies=["IPv4"], ipFamilyPolicy="SingleStack")
    if spec["type"] not in ("LoadBalancer", "NodePort") and not spec.get("externalIPs"):
        spec.pop("externalTrafficPolicy", None)
    return {**obj, "spec": spec}


def _secret(obj: Json) -> Json:
    obj = _with(obj, type="Opaque")
    plain = obj.pop("stringData", None)
    if plain:
        encoded = {name: base64.b64encode(str(value).encode()).decode() for name, value in plain.items()}
        obj["data"] = {**(obj.get("data") or {}), **encoded}
    return obj


def _namespace(obj: Json) -> Json:
    metadata = obj["metadata"]
    if not metadata.get("name"):  # the name will be generated later
        return obj
    labels = {**(metadata.get("labels") or {}), "kubernetes.io/metadata.name": metadata["name"]}
    return {**obj, "metadata": {**metadata, "labels": labels}}


def _complete_namespace(obj: Json) -> Json:
    obj = _namespace(obj)
    spec = _with(obj["spec"], finalizers=["kubernetes"])
    return {**obj, "spec": spec, "status": _with(obj["status"], phase="Active")}


_TCP = {"protocol": "TCP"}
_ADMISSION_POLICY: dict[str, _Default] = {
    "spec": {"failurePolicy": "Fail"},
    "spec.matchConstraints": {"matchPolicy": "Equivalent", "namespaceSelector": {}, "objectSelector": {}},
    "spec.matchConstraints.resourceRules": {"scope": "*"},
}
_DEFAULTS: dict[str, dict[str, _Default]] = {
    "clusterrolebindings.rbac.authorization.k8s.io": {"": _role_binding},
    "cronjobs.batch": {
        "spec": {
            "concurrencyPolicy": "Allow",
            "failedJobsHistoryLimit": 1,
            "successfulJobsHistoryLimit": 3,
            "suspend": False,
        },
        "spec.jobTemplate.spec.template.spec": pod_spec,
    },
    "csidrivers.storage.k8s.io": {
        "spec": {
            "attachRequired": True,
            "fsGroupPolicy": "ReadWriteOnceWithFSType",
            "preventPodSchedulingIfMissing": False,
            "volumeLifecycleModes": ["Persistent"],
            **dict.fromkeys(("podInfoOnMount", "requiresRepublish", "seLinuxMount", "storageCapacity"), False),
        }
    },
    "daemonsets.apps": {
        "spec": {"revisionHistoryLimit": 10},
        "spec.template.spec": pod_spec,
        "spec.updateStrategy": _strategy(maxUnavailable=1, maxSurge=0),
    },
    "deployments.apps": {
        "spec": {"progressDeadlineSeconds": 600, "replicas": 1, "revisionHistoryLimit": 10},
        "spec.template.spec": pod_spec,
        "spec.strategy": _strategy(maxUnavailable="25%", maxSurge="25%"),
    },
    "endpoints": {"subsets.ports": _TCP},
    "endpointslices.discovery.k8s.io": {"ports": {"name": "", **_TCP}},
    "horizontalpodautoscalers.autoscaling": {"": _autoscaler},
    "ingressclasses.networking.k8s.io": {"spec.parameters": {"scope": "Cluster"}},
    "jobs.batch": {"": _job},
    "mutatingadmissionpolicies.admissionregistration.k8s.io": _ADMISSION_POLICY,
    "namespaces": {"": _namespace},
    "networkpolicies.networking.k8s.io": {
        "spec": lambda spec: _with(spec, policyTypes=["Ingress", "Egress"] if spec.get("egress") else ["Ingress"]),
        "spec.egress.ports": _TCP,
        "spec.ingress.ports": _TCP,
    },
    "persistentvolumeclaims": {"spec": {"volumeMode": "Filesystem"}},
    "persistentvolumes": {
        "spec": {"persistentVolumeReclaimPolicy": "Retain", "volumeMode": "Filesystem"},
        "spec.hostPath": {"type": ""},
    },
    "pods": {"": _pod},
    "podtemplates": {"template.spec": pod_spec},
    "priorityclasses.scheduling.k8s.io": {"": {"preemptionPolicy": "PreemptLowerPriority"}},
    "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io": {
        "spec.limited": {"lendablePercent": 0, "nominalConcurrencyShares": 30}
    },
    "replicasets.apps": {"spec": {"replicas": 1}, "spec.template.spec": pod_spec},
    "replicationcontrollers": {"": _replication_controller, "spec": {"replicas": 1}, "spec.template.spec": pod_spec},
    "resourceclaims.resource.k8s.io": {"spec.devices.requests.exactly": _device_request},
    "resourceclaimtemplates.resource.k8s.io": {"spec.spec.devices.requests.exactly": _device_request},
    "rolebindings.rbac.authorization.k8s.io": {"": _role_binding},
    "secrets": {"": _secret},
    "services": {"": _service},
    "statefulsets.apps": {
        "spec": {
            "persistentVolumeClaimRetentionPolicy": {},
            "podManagementPolicy": "OrderedReady",
            "replicas": 1,
            "revisionHistoryLimit": 10,
        },
        "spec.persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
        "spec.template.spec": pod_spec,
        "spec.updateStrategy": lambda strategy: (
            strategy if "type" in strategy else _with(strategy, type="RollingUpdate", rollingUpdate={})
        ),
        "spec.updateStrategy.rollingUpdate": {"maxUnavailable": 1, "partition": 0},
        "spec.volumeClaimTemplates": {"apiVersion": "v1", "kind": "PersistentVolumeClaim"},
        "spec.volumeClaimTemplates.spec": {"volumeMode": "Filesystem"},
        "spec.volumeClaimTemplates.status": {"phase": "Pending"},
    },
    "storageclasses.storage.k8s.io": {"": {"reclaimPolicy": "Delete", "volumeBindingMode": "Immediate"}},
    "validatingadmissionpolicies.admissionregistration.k8s.io": _ADMISSION_POLICY,
}
"""The defaults of each resource, keyed by the dotted path at which to set them. The entries are processed in order.

The source is `pkg/apis/*/v1/defaults.go` in Kubernetes.
"""
_COMPLETIONS: dict[str, Callable[[Json], Json]] = {
    "namespaces": _complete_namespace,
    "persistentvolumeclaims": _complete_volume,
    "persistentvolumes": _complete_volume,
    "pods": _complete_pod,
    "services": _complete_service,
}
