"""The operator in kopf, which writes its children with the official client.

After a restart it reads each child from the server. Keeping them in a `kopf.index` saves these requests, but takes
longer. The eight further children of an application are only created, which is all that is measured of them.
"""

import base64
import os
from datetime import UTC, datetime

import kopf
import kubernetes
from application import IS_APPLICATION, manifests

PAGES = ("example.com", "v1", "pages")
kubernetes.config.load_kube_config()
core, custom = kubernetes.client.CoreV1Api(), kubernetes.client.CustomObjectsApi()
REQUESTS = {
    "configmaps": (
        core.create_namespaced_config_map,
        core.read_namespaced_config_map,
        core.patch_namespaced_config_map,
    ),
    "secrets": (core.create_namespaced_secret, core.read_namespaced_secret, core.patch_namespaced_secret),
}
if IS_APPLICATION:
    rbac = kubernetes.client.RbacAuthorizationV1Api()
    CREATE = {
        "ServiceAccount": core.create_namespaced_service_account,
        "Role": rbac.create_namespaced_role,
        "RoleBinding": rbac.create_namespaced_role_binding,
        "Deployment": kubernetes.client.AppsV1Api().create_namespaced_deployment,
        "Service": core.create_namespaced_service,
        "Ingress": kubernetes.client.NetworkingV1Api().create_namespaced_ingress,
        "PodDisruptionBudget": kubernetes.client.PolicyV1Api().create_namespaced_pod_disruption_budget,
        "HorizontalPodAutoscaler": kubernetes.client.AutoscalingV2Api().create_namespaced_horizontal_pod_autoscaler,
    }


@kopf.on.startup()
def configure(settings, **_):
    settings.execution.max_workers = 4
    settings.posting.enabled = False


def ensure(plural, page, *, new):
    """Create or update a child. One that is expected to be `new` is not read first."""
    name, namespace, uid = (page["metadata"][key] for key in ("name", "namespace", "uid"))
    if plural == "configmaps":
        data = {"index.md": f"# {page['spec']['title']}\n{page['spec']['text']}"}
    else:
        data = {"id": base64.b64encode(uid.encode()).decode()}
    child = {"metadata": {"name": name}, "data": data}
    kopf.adopt(child, owner=page)
    create, read, patch = REQUESTS[plural]
    try:
        if new:
            create(namespace, child)
        elif read(name, namespace).data != data:
            patch(name, namespace, child)
    except kubernetes.client.ApiException as error:
        if error.status != (409 if new else 404):
            raise
        ensure(plural, page, new=not new)


@kopf.on.create(*PAGES)
@kopf.on.update(*PAGES)
@kopf.on.resume(*PAGES)
def reconcile(body, name, namespace, meta, status, patch, reason, **_):
    for plural in REQUESTS:
        ensure(plural, body, new=reason == "create")
    for child in manifests(name, namespace) if IS_APPLICATION and reason == "create" else ():
        kopf.adopt(child, owner=body)
        CREATE[child["kind"]](namespace, child)
    if status.get("observedGeneration") != meta["generation"]:
        observed = {"observedGeneration": meta["generation"]}
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        ready = {"type": "Ready", "status": "True", "reason": "Published", "message": "", "lastTransitionTime": now}
        patch.status.update(observed, conditions=[ready | observed])
    os.write(1, f"{name}\n".encode())


def deleted(type, **_):
    return type == "DELETED"


@kopf.on.event("v1", "configmaps", when=deleted)
@kopf.on.event("v1", "secrets", when=deleted)
def repair(resource, name, namespace, **_):
    group, version, plural = PAGES
    ensure(resource.plural, custom.get_namespaced_custom_object(group, version, namespace, plural, name), new=True)
