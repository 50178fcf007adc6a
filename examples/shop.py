"""Rolls out each Shop in three stages: its database, a migration, the web servers. See docs/howto/roll-out.md."""

import secrets

import msgspec
from lightkube.models import core_v1 as core
from lightkube.models.apps_v1 import Deployment, DeploymentSpec, StatefulSet, StatefulSetSpec
from lightkube.models.batch_v1 import Job, JobSpec
from lightkube.models.meta_v1 import LabelSelector, ObjectMeta

from pysedna import Child, Context, CustomResource, Manager, Owns, Status, crd


class ShopSpec(msgspec.Struct):
    image: str
    size: str = "10Gi"  # of the database's volume; it can grow, but not shrink


class Shop(CustomResource):
    api_version = "example.com/v1"
    spec: ShopSpec
    status: Status


CRD = crd(Shop, max_name_length=49)  # the name of a StatefulSet has at most 52 characters, and ours ends in -db


def pod(shop: Shop, container: core.Container, restart: str = "Always") -> core.PodTemplateSpec:
    container.env = [core.EnvVar("PGHOST", f"{shop.name}-db")]
    container.envFrom = [core.EnvFromSource(secretRef=core.SecretEnvSource(shop.name))]
    labels = {"shop": shop.name, "tier": container.name}
    return core.PodTemplateSpec(ObjectMeta(labels=labels), core.PodSpec([container], restartPolicy=restart))


def reconcile(shop: Shop, context: Context) -> None:
    db, web = ({"shop": shop.name, "tier": tier} for tier in ("db", "web"))
    host, image = f"{shop.name}-db", shop.spec.image
    size = core.VolumeResourceRequirements(requests={"storage": shop.spec.size})
    disk = core.PersistentVolumeClaimSpec(accessModes=["ReadWriteOnce"], resources=size)
    postgres = core.Container("db", image="postgres:18", volumeMounts=[core.VolumeMount("/var/lib/postgresql", "data")])
    postgres.readinessProbe = core.Probe(tcpSocket=core.TCPSocketAction(5432))
    server = StatefulSetSpec(LabelSelector(matchLabels=db), pod(shop, postgres), serviceName=host)
    server.volumeClaimTemplates = [core.PersistentVolumeClaim(metadata=ObjectMeta(name="data"), spec=disk)]
    database: list[Child] = [
        core.Secret(stringData={"POSTGRES_PASSWORD": secrets.token_hex()}),
        core.Service(metadata=ObjectMeta(name=host), spec=core.ServiceSpec(clusterIP="None", selector=db)),
        StatefulSet(metadata=ObjectMeta(name=host), spec=server),
    ]
    migrate = pod(shop, core.Container("migrate", image=image, args=["migrate"]), restart="Never")
    migration = [Job(metadata=ObjectMeta(name=f"{shop.name}-migrate"), spec=JobSpec(migrate, backoffLimit=0))]
    serve = pod(shop, core.Container("web", image=image))
    web_servers: list[Child] = [
        core.Service(spec=core.ServiceSpec(selector=web, ports=[core.ServicePort(80)])),
        Deployment(spec=DeploymentSpec(LabelSelector(matchLabels=web), serve, replicas=2)),
    ]
    context.apply_children(database, migration, web_servers)


def setup(manager: Manager) -> None:
    password = Owns(core.Secret, update=False)  # written once, and outlives the Shop as the volume does
    migration = Owns(Job, replace=True)
    manager.reconciler(Shop, reconcile, owns=[password, core.Service, StatefulSet, migration, Deployment])
