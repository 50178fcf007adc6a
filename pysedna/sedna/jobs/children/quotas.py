"""Finds the ResourceQuota that is too small for a set of pods to run at the same time.

A dry run cannot find that quota, because the API server judges each pod alone. So this module adds up the resources
of the pods, as Kubernetes does.

The sums leave out what is not known before a pod is created, such as a container that a webhook adds. They also leave
out malformed values, and the init containers that end before the worker starts. A quota with scopes is skipped, because
such a quota might not apply to the pods.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any

from informers import Object
from informers.objects import exact_quantity
from pysedna.sedna.jobs.children.fields import mapping_at, mappings_in

_LARGEST = Decimal(2**63 - 1)  # Kubernetes caps quantities at this value
_STANDARD = ("cpu", "memory", "ephemeral-storage")  # of any other resource, a quota counts only the requests


def exceeded_quota(
    pods: Sequence[Mapping[str, Any]], quotas: Iterable[Object], limit_ranges: Iterable[Object]
) -> str | None:
    """Return a message about a quota that `pods` exceed even in an empty namespace, or None if there is no such quota.

    :param pods: manifests of pods, or pod templates.
    :param quotas: the ResourceQuotas of the pods' namespace.
    :param limit_ranges: the LimitRanges of that namespace, which have the default resources of a container.
    """
    ranges = [each for limit_range in limit_ranges for each in limit_range["spec"].get("limits") or ()]
    with_defaults = (each for each in ranges if each["type"] == "Container" and each.get("defaultRequest"))
    defaults: Mapping[str, Any] = next(with_defaults, {})
    totals = {"pods": Decimal(len(pods)), "count/pods": Decimal(len(pods))}
    for name, amount in (each for pod in pods for each in _usage(mapping_at(pod, "spec"), defaults)):
        with suppress(ValueError):  # Kubernetes reads null as 0, and the dry run reports any other invalid amount
            totals[name] = totals.get(name, 0) + min(exact_quantity(amount), _LARGEST)
    for quota in quotas:
        spec = quota.get("spec") or {}
        if spec.get("scopes") or spec.get("scopeSelector"):
            continue
        for name, hard in (spec.get("hard") or {}).items():
            if (total := totals.get(name, 0)) > exact_quantity(hard):
                return f"exceeded quota: {quota.name}, requested: {name}={float(total):.12g}, limited: {name}={hard}"
    return None


def _usage(spec: Mapping[str, Any], defaults: Mapping[str, Any]) -> Iterator[tuple[str, str | int]]:
    """Yield the amounts of each container of a pod, under the names that a quota uses, such as "limits.memory"."""
    sidecars = [each for each in mappings_in(spec, "initContainers") if each.get("restartPolicy") == "Always"]
    for container in (*mappings_in(spec, "containers"), *sidecars):
        limits, requests = (mapping_at(container, "resources", part) for part in ("limits", "requests"))
        # A missing request defaults to the container's own limit, and only then to the value of the LimitRange.
        for name, amount in {**defaults.get("defaultRequest", {}), **limits, **requests}.items():
            yield f"requests.{name}", amount
            if name in _STANDARD or name.startswith("hugepages-"):
                yield name, amount
        for name, amount in {**defaults.get("default", {}), **limits}.items():
            if name in _STANDARD:
                yield f"limits.{name}", amount
