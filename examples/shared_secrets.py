"""Copies a Secret into all namespaces with certain labels. Try `pysedna run --local examples/shared_secrets.py`.

SharedSecret is cluster-scoped, so it can own children in any namespace, without trusted namespaces or a finalizer.
"""

import msgspec
from lightkube.models.core_v1 import Namespace, Secret
from lightkube.models.meta_v1 import ObjectMeta

from pysedna import Context, CustomResource, Manager, ObjectKey, Status, Watch, crd, every_object, named_by

SOURCE = "shared-secrets"  # the namespace of the originals: no other Secrets are cached or can be copied


class SharedSecretSpec(msgspec.Struct, rename="camel"):
    secret_name: str
    namespace_selector: str  # such as "team=web"


class SharedSecret(CustomResource):
    api_version = "example.com/v1"
    spec: SharedSecretSpec
    status: Status


CRD = crd(SharedSecret, namespaced=False)


def reconcile(shared: SharedSecret, context: Context) -> None:
    secret = context.get(Secret, ObjectKey(SOURCE, shared.spec.secret_name))
    selected = context.list(("v1", "Namespace"), label_selector=shared.spec.namespace_selector)
    targets = [ObjectMeta(namespace=ns.name) for ns in selected if ns.name != SOURCE and not ns.deletion_timestamp]
    copies = [Secret(metadata=target, type=secret.type, data=secret.data) for target in targets] if secret else []
    context.apply_children(copies)  # and deletes all other copies
    shared.status.set("Ready", secret is not None, reason="Copied" if secret else "SecretNotFound")


def setup(manager: Manager) -> None:
    namespaces = Watch(Namespace, every_object)
    originals = Watch(Secret, named_by(lambda shared: ObjectKey(SOURCE, shared.spec.secret_name)), namespaces=[SOURCE])
    manager.reconciler(SharedSecret, reconcile, owns=[Secret], watches=[namespaces, originals])
