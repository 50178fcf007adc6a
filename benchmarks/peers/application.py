"""The eight children that a Page gets besides its ConfigMap and its Secret, if the variable CHILDREN is 10."""

import os
from typing import Any

IS_APPLICATION = os.environ.get("CHILDREN") == "10"
_RBAC = "rbac.authorization.k8s.io"


def manifests(name: str, namespace: str) -> list[dict[str, Any]]:
    labels, reference = {"app": name}, {"name": name}
    container = {
        "name": "web",
        "image": "example.com/web:1.0",
        "ports": [{"containerPort": 8080}],
        "envFrom": [{"secretRef": reference}],
        "volumeMounts": [{"name": "pages", "mountPath": "/pages"}],
    }
    volume = {"name": "pages", "configMap": reference}
    pod = {"serviceAccountName": name, "containers": [container], "volumes": [volume]}
    selector, template = {"matchLabels": labels}, {"metadata": {"labels": labels}, "spec": pod}
    service = {"clusterIP": "None", "selector": labels, "ports": [{"port": 80, "targetPort": 8080}]}
    backend = {"service": {"name": name, "port": {"number": 80}}}
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
    binding = {
        "roleRef": {"apiGroup": _RBAC, "kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": namespace}],
    }
    contents: dict[tuple[str, str], dict[str, Any]] = {
        ("v1", "ServiceAccount"): {},
        (f"{_RBAC}/v1", "Role"): {"rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}]},
        (f"{_RBAC}/v1", "RoleBinding"): binding,
        ("apps/v1", "Deployment"): {"spec": {"selector": selector, "template": template}},
        ("v1", "Service"): {"spec": service},
        ("networking.k8s.io/v1", "Ingress"): {"spec": {"defaultBackend": backend}},
        ("policy/v1", "PodDisruptionBudget"): {"spec": {"maxUnavailable": 1, "selector": selector}},
        ("autoscaling/v2", "HorizontalPodAutoscaler"): {"spec": {"scaleTargetRef": target, "maxReplicas": 5}},
    }
    return [
        {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **content}
        for (version, kind), content in contents.items()
    ]


KINDS = [(child["apiVersion"], child["kind"]) for child in manifests("", "")]
