"""Finds out whether pods can never run at the same time, because together they exceed a ResourceQuota.

A dry run cannot tell: the API server judges each pod alone, and reports only the first quota that the pod exceeds.

In case of doubt, the pods count as fitting. So the sums leave out init containers and whatever admission adds to a pod,
and a quota with scopes is skipped, because that quota might not apply to the pods.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any

from informers import Object
from informers.objects import exact_quantity

_LARGEST = Decimal(2**63 - 1)  # Kubernetes caps quantities at this value
_MEAN_REQUESTS = ("cpu", "memory", "ephemeral-storage")  # in a quota, "cpu" is short for "requests.cpu"


def exceeded_quota(pods: Sequence[Mapping[str, Any]], quotas: Iterable[Object]) -> str | None:
    """Return a message about a quota that `pods` exceed even in an empty namespace, or None if there is no such quota.

    :param pods: manifests of pods, or pod templates.
    :param quotas: the ResourceQuotas of the pods' namespace.
    """
    for quota in quotas:
        spec = quota.get("spec") or {}
        if spec.get("scopes") or spec.get("scopeSelector"):
            continue
        for name, hard in (spec.get("hard") or {}).items():
            total = sum(_usage(pod, name) for pod in pods)
            if total > exact_quantity(hard):
                return f"exceeded quota: {quota.name}, requested: {name}={float(total):.12g}, limited: {name}={hard}"
    return None


def _usage(pod: Mapping[str, Any], name: str) -> Decimal:
    """Return how much a pod counts toward one entry of a quota, such as "limits.memory"."""
    if name in ("pods", "count/pods"):
        return Decimal(1)
    section, _, resource = (f"requests.{name}" if name in _MEAN_REQUESTS else name).partition(".")
    total = Decimal(0)
    # A malformed pod needs no error here, because its dry run fails.
    with suppress(AttributeError, LookupError, TypeError, ValueError):
        for container in pod["spec"]["containers"]:
            resources = container.get("resources") or {}
            limits = resources.get("limits") or {}
            requests = {**limits, **(resources.get("requests") or {})}  # a missing request defaults to the limit
            amounts = {"limits": limits, "requests": requests}.get(section, {})
            total += min(exact_quantity(amounts.get(resource, 0)), _LARGEST)
    return total
