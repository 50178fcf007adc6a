"""The manifests that register the webhook with an API server, for use with `kubectl apply`."""

import base64
import re
from typing import Any

from qrm.qos import ENHANCEMENT_KEY, LEVEL_KEY

PATH = "/validate--v1-pod"
"""The URL path at which the API server calls the webhook."""

NAME = "pysedna-webhook"
"""The name of the Deployment, the Service and the Secret in deploy/qrm/webhook."""

_CERTIFICATES = re.compile(rb"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----\n?", re.DOTALL)
"""Matches the certificates in a PEM file.

The file may also contain the private key, which must not be copied to the webhook configuration, where others could
read it.
"""

_CHANGED = f"""\
['{ENHANCEMENT_KEY}', '{LEVEL_KEY}'].exists(key,
  object.metadata.?annotations[?key] !=
  (oldObject == null ? optional.none() : oldObject.metadata.?annotations[?key]))"""


def manifests(certificate: bytes, key: bytes, *, namespace: str, failure_policy: str) -> list[dict[str, Any]]:
    """Return a Secret that holds the certificate, and a ValidatingWebhookConfiguration that trusts the certificate.

    `certificate` must be self-signed, or be followed by the certificate of the authority that signed it. The API server
    calls the webhook only when a request sets or changes the priority annotations. All other requests succeed even if
    the webhook is down.

    :param certificate: the server's certificate, in PEM
    :param key: its private key, in PEM
    :param namespace: where the webhook's Service and Secret are
    :param failure_policy: "Fail" or "Ignore": what the API server does if the webhook does not respond
    """
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": NAME, "namespace": namespace},
        "type": "kubernetes.io/tls",
        "data": {"tls.crt": _base64(certificate), "tls.key": _base64(key)},
    }
    webhook = {
        "name": "oom-priority.pysedna.io",
        "admissionReviewVersions": ["v1"],
        "clientConfig": {
            "service": {"name": NAME, "namespace": namespace, "path": PATH},
            "caBundle": _base64(b"".join(_CERTIFICATES.findall(certificate))),
        },
        "rules": [
            {
                "apiGroups": [""],
                "apiVersions": ["v1"],
                "operations": ["CREATE", "UPDATE"],
                "resources": ["pods", "pods/status"],  # an update of the status can change annotations, too
                "scope": "Namespaced",
            }
        ],
        "matchConditions": [{"name": "oom-priority-changed", "expression": _CHANGED}],
        "failurePolicy": failure_policy,
        "sideEffects": "None",
        "timeoutSeconds": 5,
    }
    configuration = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": NAME},
        "webhooks": [webhook],
    }
    return [secret, configuration]


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()
