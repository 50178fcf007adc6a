"""Backs up volumes: each BackupPlan gets a Deployment that archives a volume every few hours."""

from pathlib import Path
from typing import Annotated

import msgspec
from lightkube.models import core_v1 as core
from lightkube.models.apps_v1 import Deployment, DeploymentSpec
from lightkube.models.meta_v1 import LabelSelector, ObjectMeta
from pysedna import Context, CustomResource, Manager, Status, crd


class BackupPlanSpec(msgspec.Struct):
    volume: str
    """The name of a PersistentVolumeClaim."""
    hours: Annotated[int, msgspec.Meta(ge=1)] = 24
    """The time between two backups."""
    copies: Annotated[int, msgspec.Meta(ge=1)] = 7
    """The number of archives to keep."""


class BackupPlan(CustomResource):
    """Archives a volume every few hours."""

    api_version = "example.com/v1"
    spec: BackupPlanSpec
    status: Status


CRD = crd(BackupPlan, max_name_length=63)  # the name becomes the value of a label

SCRIPT = Path(__file__).with_name("backup.sh").read_text()  # data files are installed with the package


def deployment_of(plan: BackupPlan) -> Deployment:
    """Return the Deployment that a plan should have."""
    container = core.Container(
        name="backup",
        image="busybox:1.37",
        command=["sh", "-ec", SCRIPT],
        env=[core.EnvVar("HOURS", str(plan.spec.hours)), core.EnvVar("COPIES", str(plan.spec.copies))],
        volumeMounts=[
            core.VolumeMount(name="data", mountPath="/data", readOnly=True),
            core.VolumeMount(name="backups", mountPath="/backups", subPath=plan.name),
        ],
    )
    data = core.PersistentVolumeClaimVolumeSource(plan.spec.volume)
    backups = core.PersistentVolumeClaimVolumeSource("backups")
    volumes = [core.Volume("data", persistentVolumeClaim=data), core.Volume("backups", persistentVolumeClaim=backups)]
    labels = {"backup-plan": plan.name}
    pod = core.PodSpec(containers=[container], volumes=volumes)
    template = core.PodTemplateSpec(ObjectMeta(labels=labels), pod)
    return Deployment(spec=DeploymentSpec(LabelSelector(matchLabels=labels), template))


def reconcile(plan: BackupPlan, context: Context) -> None:
    """Bring the cluster into the state that the plan asks for. The plan is Ready when its children are."""
    context.apply_children([deployment_of(plan)])


def setup(manager: Manager) -> None:
    """Add the controller to the manager. `pysedna run` calls this function."""
    manager.reconciler(BackupPlan, reconcile, owns=[Deployment])
