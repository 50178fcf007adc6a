"""Manages a system outside the cluster: each Setting becomes a key in Consul."""

import base64

import msgspec
from pysedna import Context, CustomResource, Manager, ObjectKey, Result, Status, TemporaryError, crd

from .consul import Consul

SECRET = ("v1", "Secret")
# This Secret is in the operator's namespace. In the namespace of a Setting, it could be deleted before `finalize` runs.
CREDENTIALS = ObjectKey("PROJECT-system", "consul")
POLL_SECONDS = 60


class SettingSpec(msgspec.Struct):
    value: str
    """The value of the key."""


class Setting(CustomResource):
    """A key in Consul."""

    api_version = "example.com/v1"
    spec: SettingSpec
    status: Status


CRD = crd(Setting)


def connect(context: Context) -> Consul:
    """Return a client with the current credentials."""
    secret = context.get(SECRET, CREDENTIALS)
    data = secret.get("data", {}) if secret else {}
    if not {"host", "token"} <= data.keys():
        raise TemporaryError(f"expected the Secret {CREDENTIALS} with the keys host and token", delay=10)
    return Consul(base64.b64decode(data["host"]).decode(), base64.b64decode(data["token"]).decode())


def key_of(setting: Setting) -> str:
    """Return the key in Consul. No two objects share a key, and the prefix keeps us away from the keys of others."""
    return f"PROJECT/{setting.namespace}/{setting.name}"


def reconcile(setting: Setting, context: Context) -> Result:
    """Bring Consul into the state that the setting asks for. The setting is Ready when this function has returned."""
    consul = connect(context)
    if consul.get(key_of(setting)) != setting.spec.value and not context.dry_run:
        consul.put(key_of(setting), setting.spec.value)
        context.log.info("wrote the key %s", key_of(setting))
    return Result(requeue_after=POLL_SECONDS)  # look again later, because someone may change the key by hand


def finalize(setting: Setting, context: Context) -> None:
    """Delete the key. Kubernetes keeps the deleted setting until this function has returned."""
    connect(context).delete(key_of(setting))


def setup(manager: Manager) -> None:
    """Add the controller to the manager. `pysedna run` calls this function."""
    manager.reconciler(Setting, reconcile, finalize=finalize, workers=4)
    manager.permit(SECRET, "get", names=[CREDENTIALS.name], namespace=CREDENTIALS.namespace)
