"""An operator with the habits that put data at risk under Argo CD.

It passes the labels and annotations of a Vault on to a claim that must be kept, and its `finalize` can need a child.
"""

import msgspec
from lightkube.models import core_v1 as core
from lightkube.models.meta_v1 import ObjectMeta

from pysedna import Context, CustomResource, Manager, Owns, Status, TemporaryError, crd


class VaultSpec(msgspec.Struct):
    busy: bool = False  # holds `finalize` back, so that a test can look at the cluster in the middle of a deletion
    locked: bool = False  # `finalize` needs the Secret


class Vault(CustomResource):
    api_version = "example.com/v1"
    spec: VaultSpec
    status: Status


CRD = crd(Vault)


def reconcile(vault: Vault, context: Context) -> None:
    size = core.VolumeResourceRequirements(requests={"storage": "1Gi"})
    disk = core.PersistentVolumeClaimSpec(accessModes=["ReadWriteOnce"], resources=size)
    inherited = ObjectMeta(labels=dict(vault.metadata.labels), annotations=dict(vault.metadata.annotations))
    context.apply_children(
        [core.Secret(stringData={"key": "1234"}), core.PersistentVolumeClaim(metadata=inherited, spec=disk)]
    )


def finalize(vault: Vault, context: Context) -> None:
    if vault.spec.busy:
        raise TemporaryError("the vault is busy")
    if vault.spec.locked:
        context.client.resource(core.Secret).get(vault.key)


def setup(manager: Manager) -> None:
    owns = [core.Secret, Owns(core.PersistentVolumeClaim, keep=True)]
    manager.reconciler(Vault, reconcile, owns=owns, finalize=finalize)
