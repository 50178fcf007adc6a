"""Finds the ResourceQuota that is too small for a set of pods to run at the same time.

A dry run cannot find that quota, because the API server judges each pod alone. So this module adds up the resources
of the pods, as Kubernetes does.

The sums include the defaults of LimitRanges, but not the overhead of a RuntimeClass or the changes of a webhook. A
quota with scopes is skipped, because such a quota might not apply to the pods.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any

from informers import Object
from informers.objects import exact_quantity
from pysedna.sedna.jobs.children.fields import mapping_at, mappings_in

_Amounts = Mapping[str, Decimal]
"""Maps a resource name of a ResourceQuota, such as "limits.memory", to a quantity."""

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
    defaults = _defaults(limit_ranges)
    count = dict.fromkeys(("pods", "count/pods"), Decimal(len(pods)))
    totals = _combine(sum, [count, *(_of_pod(mapping_at(pod, "spec"), defaults) for pod in pods)])
    for quota in quotas:
        spec = quota.get("spec") or {}
        if spec.get("scopes") or spec.get("scopeSelector"):
            continue
        for name, hard in (spec.get("hard") or {}).items():
            is_short_for_request = name in _STANDARD or name.startswith("hugepages-")
            total = totals.get(f"requests.{name}" if is_short_for_request else name, 0)
            if total > exact_quantity(hard):
                return f"exceeded quota: {quota.name}, requested: {name}={float(total):.12g}, limited: {name}={hard}"
    return None


def _defaults(limit_ranges: Iterable[Object]) -> _Amounts:
    """Return the default amounts of a container.

    If two LimitRanges disagree, the API server may choose either value. We take the smaller, so that no pod that might
    fit counts as too large.
    """
    ranges = [each for limit_range in limit_ranges for each in mappings_in(limit_range["spec"], "limits")]
    of_containers = [each for each in ranges if each["type"] == "Container"]
    return _combine(min, [_amounts(each.get("defaultRequest", {}), each.get("default", {})) for each in of_containers])


def _of_pod(spec: Mapping[str, Any], defaults: _Amounts) -> _Amounts:
    """Return the requests and limits that a quota charges for one pod.

    Init containers run before the other containers, so the pod is charged for its most expensive phase. If the pod has
    its own field `resources`, that field takes precedence.
    """

    def of_container(container: Mapping[str, Any]) -> _Amounts:
        requests, limits = (mapping_at(container, "resources", part) for part in ("requests", "limits"))
        # A missing request defaults to the container's own limit, and only then to the value of a LimitRange.
        return {**defaults, **_amounts({**limits, **requests}, limits)}

    sidecars: _Amounts = {}
    phases = []
    for container in mappings_in(spec, "initContainers"):
        phases.append(_combine(sum, [sidecars, of_container(container)]))
        if container.get("restartPolicy") == "Always":  # a sidecar keeps running beside all later containers
            sidecars = phases[-1]
    phases.append(_combine(sum, [sidecars, *map(of_container, mappings_in(spec, "containers"))]))
    requests, limits = (mapping_at(spec, "resources", part) for part in ("requests", "limits"))
    # If the pod sets only a limit, its request defaults to the requests of its containers, or else to that limit.
    return {**_amounts(limits, {}), **_combine(max, phases), **_amounts(requests, limits)}


def _amounts(requests: Mapping[str, Any], limits: Mapping[str, Any]) -> _Amounts:
    """Parse requests and limits. A malformed amount counts as 0, because the dry run of its pod fails anyway."""
    named = {f"requests.{name}": amount for name, amount in requests.items()}
    named |= {f"limits.{name}": amount for name, amount in limits.items() if name in _STANDARD}
    amounts = dict.fromkeys(named, Decimal(0))
    for name, amount in named.items():
        with suppress(ValueError):
            amounts[name] = min(max(exact_quantity(str(amount).strip()), Decimal(0)), _LARGEST)
    return amounts


def _combine(function: Callable[[list[Decimal]], Any], parts: Iterable[_Amounts]) -> _Amounts:
    """Merge `parts`. The quantities of each resource are combined with `function`, such as `sum` or `max`."""
    by_name = defaultdict[str, list[Decimal]](list)
    for part in parts:
        for name, amount in part.items():
            by_name[name].append(amount)
    return {name: function(amounts) for name, amounts in by_name.items()}
