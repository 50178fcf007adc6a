"""A webhook in kopf that adds a label to a pod. See ../webhooks.py."""

import os

import kopf


@kopf.on.startup()
def configure(settings, **_):
    folder, port = os.environ["CERTIFICATES"], int(os.environ["PORT"])
    files = {"certfile": f"{folder}/tls.crt", "pkeyfile": f"{folder}/tls.key"}
    settings.admission.server = kopf.WebhookServer(addr="127.0.0.1", port=port, **files)
    settings.posting.enabled = False


@kopf.on.mutate("v1", "pods")
def add_label(patch, **_):
    patch.metadata.labels["checked"] = "yes"
