"""Builds the webhook configurations that make an API server call the admission webhooks of a manager. No I/O."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from informers import GroupVersionKind, Json, kind_of
from informers.objects import is_custom_group
from pysedna.controller.webhooks.webhook import Webhook

API_VERSION = "admissionregistration.k8s.io/v1"
MUTATING, VALIDATING = "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"
PORT = 9443  # as in controller-runtime

_NAMESPACE_NAME = "kubernetes.io/metadata.name"


def webhook_configurations(
    webhooks: Sequence[Webhook],
    *,
    name: str,
    client_config: Mapping[str, Any],
    plural: Callable[[GroupVersionKind], str],
    namespaces: Sequence[str] | None = None,
) -> list[Json]:
    """Return the mutating and the validating webhook configuration. A configuration without webhooks is left out.

    If the webhooks are served behind a Service, the webhooks for built-in kinds skip kube-system and the namespace of
    the Service. The API server rejects requests while it cannot reach their webhook. So a webhook that is down could
    block the creation of the pods that it needs to recover: its own pods, and the pods that provide the pod network.
    To use the webhooks in these namespaces anyway, list them in `namespaces`.

    :param webhooks: the result of `Manager.webhooks`
    :param name: the name of both configurations
    :param client_config: where the server is, without a path: ``{"service": {"namespace": ..., "name": ...}}`` or
        ``{"url": "https://HOST:PORT"}``, and optionally the ``caBundle``
    :param plural: returns the resource of a kind, such as "deployments"
    :param namespaces: limits the webhooks to these namespaces; None means all
    """
    configurations = []
    for kind, mutating in ((MUTATING, True), (VALIDATING, False)):
        entries = [
            _entry(webhook, client_config, plural(kind_of(webhook.kind)), namespaces)
            for webhook in webhooks
            if webhook.mutating is mutating
        ]
        if entries:
            metadata = {"name": name}
            configurations.append({"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "webhooks": entries})
    return configurations


def with_path(client_config: Mapping[str, Any], path: str) -> Json:
    """Return a clientConfig that leads to `path` on the same server."""
    if "service" in client_config:
        return {**client_config, "service": {**client_config["service"], "path": path}}
    return {**client_config, "url": client_config["url"].rstrip("/") + path}


def _entry(webhook: Webhook, client_config: Mapping[str, Any], resource: str, namespaces: Sequence[str] | None) -> Json:
    kind = kind_of(webhook.kind)
    version = kind.api_version.rpartition("/")[2]
    rule = {"apiGroups": [kind.group], "apiVersions": [version], "resources": [resource]}
    entry: Json = {
        "name": f"{'mutate' if webhook.mutating else 'validate'}.{resource}.{version}.{kind.group}".rstrip("."),
        "admissionReviewVersions": ["v1"],
        "clientConfig": with_path(client_config, webhook.path),
        "rules": [{**rule, "operations": list(webhook.operations)}],
        "failurePolicy": webhook.failure_policy,
        "sideEffects": "None",
    }
    if namespaces:
        entry["namespaceSelector"] = _namespace_selector("In", namespaces)
    elif "service" in client_config and not is_custom_group(kind.group):
        entry["namespaceSelector"] = _namespace_selector(
            "NotIn", [*{client_config["service"]["namespace"], "kube-system"}]
        )
    return entry


def _namespace_selector(operator: str, names: Sequence[str]) -> Json:
    return {"matchExpressions": [{"key": _NAMESPACE_NAME, "operator": operator, "values": sorted(names)}]}
