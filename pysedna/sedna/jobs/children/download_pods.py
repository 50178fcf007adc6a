"""Builds the *download pod*, which downloads the models and data of a worker, but does not run the worker.

The module `reconcile.rollouts` decides when such a pod is needed. The download pod reaches the storage in the same way
as the worker: with the worker's network, service account and labels. The download pod has none of the worker's ports,
devices or volumes, so it can run while the old worker is still using them. The functions here do no I/O.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from informers import Object
from pysedna.sedna.api.common import GROUP
from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.children.downloads import for_worker, with_small_resources
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pod_state import PodState, pod_state
from pysedna.sedna.jobs.children.storage import Storage
from pysedna.sedna.jobs.children.workload import Workload, cache_user

WORKER_TYPE = "model-download"
_INHERITED = (
    *("hostNetwork", "hostAliases", "dnsPolicy", "dnsConfig"),
    *("serviceAccount", "serviceAccountName", "automountServiceAccountToken", "imagePullSecrets"),
    *("securityContext", "hostUsers", "runtimeClassName", "os", "tolerations", "schedulerName"),
)


def download_pod(
    job: Job[Any], workload: Workload, storage: Storage, node: str, *, is_small: bool = False
) -> dict[str, Any]:
    """Return a pod that runs only the init containers with which a worker downloads its models and data.

    :param node: the node to run on. If it is empty, the pod is scheduled on any node on which the worker could run.
    :param is_small: request less CPU and memory than the worker does. A LimitRange may reject such small requests.
    """
    spec, user = workload.template["spec"], cache_user(job, workload.worker)
    downloads = [for_worker(each, spec, user) for each in storage.init_containers]
    downloads = [*map(with_small_resources, downloads)] if is_small else downloads
    mounted = {mount["name"] for download in downloads for mount in download["volumeMounts"]}
    # The downloads are init containers, but a pod needs at least one regular container. So add a container that exits
    # at once. Its exit code is ignored.
    like = ("image", "imagePullPolicy", "securityContext", "resources")
    last = {"name": "done", "command": ["true"], **{name: downloads[0][name] for name in like if name in downloads[0]}}
    own_labels = {
        **((workload.template.get("metadata") or {}).get("labels") or {}),
        **labels.selector(job, WORKER_TYPE),
    }
    name = f"{workload.name}-download-{labels.spec_hash([workload.spec_hash, node])[:8]}"
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": labels.metadata(job, name, own_labels),
        "spec": {
            **{field: spec[field] for field in _INHERITED if field in spec},
            **({"nodeName": node} if node else node_constraints(spec)),
            "restartPolicy": "OnFailure",
            # The pod has the labels of the worker's template, so a Service may select it. Nothing ever satisfies this
            # readiness gate, so the pod never becomes ready and gets no requests.
            "readinessGates": [{"conditionType": f"{GROUP}/serves"}],
            "initContainers": downloads,
            "containers": [last],
            "volumes": [volume for volume in storage.volumes if volume["name"] in mounted],
        },
    }


def node_constraints(pod_spec: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a pod spec that restrict the choice of node: `nodeSelector` and the node affinity."""
    match pod_spec:
        case {"affinity": {"nodeAffinity": affinity}} if affinity:
            constraints = {"affinity": {"nodeAffinity": affinity}}
        case _:
            constraints = {}
    return {**constraints, **({"nodeSelector": pod_spec["nodeSelector"]} if pod_spec.get("nodeSelector") else {})}


def is_download_pod(pod: Object, kind: str) -> bool:
    """Return whether a pod only downloads a worker's models and data. `kind` is the kind of the pod's job."""
    return labels.worker_of(pod.labels, kind)[0] == WORKER_TYPE


def has_downloaded(pod: Object) -> bool:
    """Return whether all downloads of a pod have succeeded."""
    conditions = (pod.get("status") or {}).get("conditions") or ()
    is_initialized = any((each.get("type"), each.get("status")) == ("Initialized", "True") for each in conditions)
    state = pod_state(pod)
    return state in (PodState.RUNNING, PodState.SUCCEEDED) or (state is PodState.WAITING and is_initialized)
