"""An operator that both versions run. It has the children for which a mistake in an upgrade does the most harm."""

import secrets

from lightkube.models import core_v1 as core
from lightkube.models.apps_v1 import StatefulSet, StatefulSetSpec
from lightkube.models.batch_v1 import Job, JobSpec
from lightkube.models.meta_v1 import LabelSelector, ObjectMeta

from pysedna import Context, CustomResource, Manager, Owns, Status, crd


class Database(CustomResource):
    api_version = "example.com/v1"
    status: Status


class Seed(CustomResource):
    api_version = "example.com/v1"
    status: Status


CRDS = [crd(Database), crd(Seed)]


def expiring_job(name: str) -> Job:
    pod = core.PodSpec([core.Container("main", image="load:1")], restartPolicy="Never")
    spec = JobSpec(core.PodTemplateSpec(spec=pod), ttlSecondsAfterFinished=0)
    return Job(metadata=ObjectMeta(name=name), spec=spec)


def reconcile_database(database: Database, context: Context) -> None:
    labels = {"database": database.name}
    password = core.EnvFromSource(secretRef=core.SecretEnvSource(database.name))
    container = core.Container("main", image="postgres:18", envFrom=[password])
    pod = core.PodTemplateSpec(ObjectMeta(labels=labels), core.PodSpec([container]))
    size = core.VolumeResourceRequirements(requests={"storage": "1Gi"})
    disk = core.PersistentVolumeClaimSpec(accessModes=["ReadWriteOnce"], resources=size)
    server = StatefulSetSpec(LabelSelector(matchLabels=labels), pod, serviceName=database.name)
    server.volumeClaimTemplates = [core.PersistentVolumeClaim(metadata=ObjectMeta(name="data"), spec=disk)]
    children = [
        core.Secret(stringData={"POSTGRES_PASSWORD": secrets.token_hex()}),
        StatefulSet(spec=server),
        core.ConfigMap(metadata=ObjectMeta(namespace="clients"), data={"host": database.name}),
    ]
    context.apply_children(children, [expiring_job(f"{database.name}-restore")])


def reconcile_seed(seed, context: Context) -> None:
    context.apply_children([expiring_job(f"{seed['metadata']['name']}-seed")])


def setup(manager: Manager) -> None:
    owns = [Owns(core.Secret, update=False), StatefulSet, Owns(core.ConfigMap, trusted_namespaces=["clients"]), Job]
    manager.reconciler(Database, reconcile_database, owns=owns, finalize=lambda database, context: None)
    # A kind that is given as a pair requires the keyword `add_on`.
    manager.reconciler(("example.com/v1", "Seed"), reconcile_seed, owns=[Owns(Job, update=False)], add_on=False)
