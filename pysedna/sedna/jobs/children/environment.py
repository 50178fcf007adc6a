"""The environment of a worker, as Sedna's worker library expects it.

The user's variables come first, ours follow in a fixed order, so the same job always gives the same pod. If the user
sets one of our variables, ours is used and the user's is left out; otherwise a worker could report under a wrong
name. So names are unique within the list, which a strategic merge patch needs.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, TypeAlias

import msgspec

from pysedna.sedna.api.common import HardExampleMining

Variable: TypeAlias = dict[str, Any]


POD_IP: Mapping[str, Any] = {"fieldRef": {"fieldPath": "status.podIP"}}
"""The value of a variable that tells a worker its own address."""


def literal(text: str) -> str:
    """Escape a variable's value or an argument, in which the kubelet would expand `$(NAME)` and reduce `$$` to `$`."""
    return text.replace("$", "$$")


def variables(values: Mapping[str, str | Mapping[str, Any]]) -> list[Variable]:
    """Variables in the order of the mapping. A string reaches the worker as it is; a mapping becomes `valueFrom`."""
    return [
        {"name": name, "value": literal(value)} if isinstance(value, str) else {"name": name, "valueFrom": value}
        for name, value in values.items()
    ]


def kafka(supported: bool | None) -> dict[str, str]:
    """The variable that lets a worker use Kafka. As in upstream, there is none if it shall not."""
    return {"KAFKA_ENABLED": "true"} if supported else {}


def hard_example_mining(mining: HardExampleMining) -> dict[str, str]:
    """The variables that say how a worker detects hard examples."""
    parameters = [{"key": pair.key, "value": pair.value} for pair in mining.parameters or ()]
    return {"HEM_NAME": mining.name, "HEM_PARAMETERS": msgspec.json.encode(parameters).decode()}


def secret_variable(name: str, *, secret: str, key: str) -> Variable:
    """A variable whose value the kubelet reads from a Secret."""
    return {"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}


def merge_variables(user: Iterable[Mapping[str, Any]], ours: Sequence[Variable]) -> list[dict[str, Any]]:
    """The user's variables without those that are ours, then ours."""
    names = {variable["name"] for variable in ours}
    return [dict(variable) for variable in user if variable.get("name") not in names] + list(ours)
