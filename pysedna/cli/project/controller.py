"""Backs up volumes: each BackupPlan gets a Deployment that archives a volume every few hours."""

import time
from typing import Annotated, Any

import msgspec
from informers import Object, ObjectKey
from pysedna.controller import Context, Manager, apply_child, crd, rfc3339, set_condition

PLAN, DEPLOYMENT = ("example.com/v1", "BackupPlan"), ("apps/v1", "Deployment")

# Runs in the pod. /backups is the plan's directory in the PersistentVolumeClaim `backups`.
SCRIPT = """
while true; do
    tar -czf "/backups/$(date +%F-%H%M).tar.gz" -C /data .
    ls -t /backups/*.tar.gz | tail -n "+$((COPIES + 1))" | xargs -r rm
    sleep "${HOURS}h"
done
"""


class BackupPlanSpec(msgspec.Struct):
    """`volume` is the name of a PersistentVolumeClaim, and `copies` the number of archives to keep."""

    volume: str
    hours: Annotated[int, msgspec.Meta(ge=1)] = 24
    copies: Annotated[int, msgspec.Meta(ge=1)] = 7


class BackupPlan(msgspec.Struct):
    """Archives a volume every few hours."""

    spec: BackupPlanSpec


CRD = crd(
    BackupPlan,
    PLAN[0],
    columns={"Volume": ".spec.volume", "Ready": '.status.conditions[?(@.type=="Ready")].status'},
)


def setup(manager: Manager) -> None:
    """Add the controller to the manager. `pysedna run` calls this function."""
    plans = manager.informers.informer(PLAN).lister
    events = manager.recorder("backups")

    def reconcile(key: ObjectKey, context: Context) -> None:
        plan = plans.get(key)
        if plan is None or plan.deletion_timestamp:
            return  # Kubernetes deletes the Deployment together with its owner
        deployments = context.client.resource(DEPLOYMENT)
        deployment = apply_child(deployments, deployment_of(plan), owner=plan, field_manager="backups")
        conditions = conditions_of(plan, deployment, now=rfc3339(time.time()))
        if conditions != plan.get("status", {}).get("conditions"):
            context.client.resource(PLAN).patch(key, {"status": {"conditions": conditions}}, subresource="status")
            events.event(plan, "Normal", conditions[0]["reason"], conditions[0]["message"])

    manager.controller("backups", PLAN, reconcile, owns=[DEPLOYMENT])


def deployment_of(plan: Object) -> dict[str, Any]:
    """Return the Deployment that a plan should have."""
    spec = plan.decode(BackupPlan).spec
    labels = {"backup-plan": plan.name}
    container = {
        "name": "backup",
        "image": "busybox:1.37",
        "command": ["sh", "-ec", SCRIPT],
        "env": [{"name": "HOURS", "value": str(spec.hours)}, {"name": "COPIES", "value": str(spec.copies)}],
        "volumeMounts": [
            {"name": "data", "mountPath": "/data", "readOnly": True},
            {"name": "backups", "mountPath": "/backups", "subPath": plan.name},
        ],
    }
    volumes = [
        {"name": "data", "persistentVolumeClaim": {"claimName": spec.volume}},
        {"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}},
    ]
    return {
        "metadata": {"name": plan.name, "namespace": plan.namespace},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [container], "volumes": volumes}},
        },
    }


def conditions_of(plan: Object, deployment: Object, *, now: str) -> list[dict[str, Any]]:
    """Return the conditions of a plan, given its Deployment."""
    ready = deployment.get("status", {}).get("readyReplicas", 0) > 0
    return set_condition(
        plan.get("status", {}).get("conditions", []),
        "Ready",
        ready,
        reason="Running" if ready else "Starting",
        message="backups are running" if ready else "the backup pod is not ready yet",
        now=now,
    )
