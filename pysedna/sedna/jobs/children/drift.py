"""Compares a live pod spec with the worker that it is meant to run, for children that have no spec hash. Pure.

The API server, admission webhooks and Sedna's Global Manager all add fields, so only what the worker sets is compared.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from typing import Any

from informers.objects.quantity import exact_quantity
from pysedna.sedna.api import Model
from pysedna.sedna.jobs.children.references import Found
from pysedna.sedna.jobs.children.worker import Worker

# Variables that both managers derive from the spec in the same way.
_SPEC_VARIABLES = ("DATASET_NAME", "MODEL_NAME", "PARTICIPANTS_COUNT", "TRANSMITTER", "HEM_NAME", "KAFKA_ENABLED")
_ORDERED = ("command", "args")
_QUANTITIES = ("resources", "sizeLimit", "divisor")


def drift(worker: Worker, pod_spec: Mapping[str, Any], found: Found) -> int:
    """Return how many values of the worker are missing or different in a pod spec."""
    # Sedna's manager overrides the DNS policy of some workers.
    count = _differences({**worker.template["spec"], "dnsPolicy": None}, pod_spec)
    live: dict[str, str] = {
        variable["name"]: variable.get("value", "")
        for container in pod_spec["containers"]
        for variable in container.get("env") or ()
    }
    count += sum(live.get(name) != value for name, value in worker.environment.items() if name in _SPEC_VARIABLES)
    for source in worker.inputs:
        model = found.models.get(source.model or "")
        if source.url is None and isinstance(model, Model) and source.variable in live:
            count += posixpath.normpath(model.spec.url.partition("?")[0].split("://")[-1]) not in live[source.variable]
    return count


def _differences(wanted: Any, live: Any, *, quantity: bool = False) -> int:
    if not wanted or wanted == live:  # Go omits empty values
        return 0
    if isinstance(wanted, Mapping):
        fields = live if isinstance(live, Mapping) else {}
        unequal = [name for name in _ORDERED if (wanted.get(name) or None) != fields.get(name)]
        return len(unequal) + sum(
            _differences(value, fields.get(name), quantity=quantity or name in _QUANTITIES)
            for name, value in wanted.items()
        )
    if isinstance(wanted, list):
        return sum(min(_differences(item, candidate) for candidate in live or [None]) for item in wanted)
    if quantity:
        try:
            return exact_quantity(str(wanted)) != exact_quantity(str(live))
        except (ValueError, ArithmeticError):
            return 1
    return str(wanted).rstrip("/") != str(live).rstrip("/")
