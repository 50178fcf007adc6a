"""Decides which webhooks are asked about a request."""

from __future__ import annotations

from collections.abc import Iterable

from informers.objects.selectors import LabelSelector
from informers.objects.views import Json
from pysedna.admission import Request


def wanted_version(
    webhook: Json, request: Request, versions: Iterable[str], namespace_labels: dict[str, str]
) -> str | None:
    """Return the API version in which a webhook gets a request, or None if it is not asked.

    `versions`: all served versions of the resource. A webhook with the match policy Equivalent is also asked if its
    rules name another version than the request.
    """
    in_namespace = request.namespace or request.resource.resource == "namespaces"
    if in_namespace and not LabelSelector.from_dict(webhook["namespaceSelector"]).matches(namespace_labels):
        return None
    selector = LabelSelector.from_dict(webhook["objectSelector"])
    if not selector.empty and not any(
        selector.matches(obj["metadata"].get("labels"))
        for obj in (request.object, request.old_object)
        if obj is not None
    ):
        return None
    candidates = [request.resource.version]
    if webhook["matchPolicy"] == "Equivalent":
        candidates += [version for version in versions if version != request.resource.version]
    rules = [rule for rule in webhook.get("rules") or () if _matches(rule, request)]
    return next(
        (version for version in candidates if any(_names(rule["apiVersions"], version) for rule in rules)), None
    )


def _matches(rule: Json, request: Request) -> bool:
    """Whether a rule matches a request, apart from its version."""
    resource, subresource = request.resource.resource, request.subresource
    namespaced = bool(request.namespace) and (request.resource.group, resource) != ("", "namespaces")
    return (
        rule["scope"] in ("*", "Namespaced" if namespaced else "Cluster")
        and _names(rule["operations"], request.operation)
        and _names(rule["apiGroups"], request.resource.group)
        and any(
            first in ("*", resource) and second in ("*", subresource)
            for first, _, second in (name.partition("/") for name in rule["resources"])
        )
    )


def _names(items: Iterable[str], value: str) -> bool:
    return any(item in ("*", value) for item in items)
