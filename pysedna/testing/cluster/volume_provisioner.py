"""A fake storage driver for the real control plane.

For each PersistentVolumeClaim, the driver creates a PersistentVolume that has no actual storage. Then
kube-controller-manager binds the claim to the volume. We do not use the test provisioner that is built into
kube-controller-manager, because it cannot expand volumes and leaves files in /tmp.
"""

from contextlib import suppress

from informers import AlreadyExistsError, NotFoundError, ObjectKey
from pysedna.controller import Context, Manager

_DRIVER = "simulate.pysedna.io"
_CLAIM, _VOLUME = ("v1", "PersistentVolumeClaim"), ("v1", "PersistentVolume")
# If a PersistentVolume has this annotation, Kubernetes does not delete the volume when its claim is gone. The storage
# driver, which is this module, has to delete the volume.
_PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"


def setup_provisioner(manager: Manager) -> None:
    """Create the default StorageClass, and add controllers that create, expand and delete PersistentVolumes.

    The controllers serve all PersistentVolumeClaims, whatever their StorageClass.
    """
    # The API server only lets a claim grow if the claim's StorageClass allows volume expansion.
    metadata = {"name": "standard", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    storage_class = {"metadata": metadata, "provisioner": _DRIVER, "allowVolumeExpansion": True}
    manager.client.resource("storage.k8s.io/v1", "StorageClass").create(storage_class)
    manager.controller("volume-provisioner", _CLAIM, _provision)
    manager.controller("volume-deleter", _VOLUME, _delete_if_released)


def _provision(key: ObjectKey, context: Context) -> None:
    cached = context.get(_CLAIM, key)
    if cached is None or cached.deletion_timestamp:
        return
    claim, name = cached.to_dict(), f"pvc-{cached.uid}"
    spec, capacity = claim["spec"], {"storage": claim["spec"]["resources"]["requests"]["storage"]}
    if spec.get("volumeName", name) != name or claim["status"].get("capacity") == capacity:
        return
    volumes = context.client.resource(_VOLUME)
    if claim["status"]["phase"] == "Bound":
        volumes.patch(name, {"spec": {"capacity": capacity}})
        context.client.resource(_CLAIM).patch(key, {"status": {"capacity": capacity}}, subresource="status")
        return
    volume = {field: spec.get(field) for field in ("accessModes", "storageClassName", "volumeMode")} | {
        "capacity": capacity,
        "claimRef": {"namespace": key.namespace, "name": key.name, "uid": cached.uid},
        "csi": {"driver": _DRIVER, "volumeHandle": name},
        "persistentVolumeReclaimPolicy": "Delete",
    }
    with suppress(AlreadyExistsError):
        volumes.create({"metadata": {"name": name, "annotations": {_PROVISIONED_BY: _DRIVER}}, "spec": volume})


def _delete_if_released(key: ObjectKey, context: Context) -> None:
    volume = context.get(_VOLUME, key)
    if volume is None or volume.annotations.get(_PROVISIONED_BY) != _DRIVER:
        return
    if (volume["status"]["phase"], volume["spec"]["persistentVolumeReclaimPolicy"]) == ("Released", "Delete"):
        with suppress(NotFoundError):
            context.client.resource(_VOLUME).delete(key)
