"""The environment of a worker, as Sedna's worker library expects it.

The user's variables come first, and the manager's variables follow in a fixed order, so the same job always produces
the same pod. If the user sets a variable that the manager also sets, the user's value is dropped. Otherwise a worker
could send its reports under a wrong name. Dropping the user's value also keeps the variable names unique, which a
strategic merge patch requires.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from pysedna.sedna.api.common import HardExampleMining

type Variable = dict[str, Any]


POD_IP: Mapping[str, Any] = {"fieldRef": {"fieldPath": "status.podIP"}}
"""The value of a variable that tells a worker its own address."""


def literal(text: str) -> str:
    """Escape a variable's value or a container argument, so that it reaches the container unchanged.

    Without escaping, the kubelet would expand `$(NAME)` and reduce `$$` to `$`.
    """
    return text.replace("$", "$$")


def variables(values: Mapping[str, str | Mapping[str, Any]]) -> list[Variable]:
    """Convert a mapping to an `env` list in the same order.

    A string value reaches the worker unchanged. A value that is a mapping becomes `valueFrom`.
    """
    return [
        {"name": name, "value": literal(value)} if isinstance(value, str) else {"name": name, "valueFrom": value}
        for name, value in values.items()
    ]


def kafka(supported: bool | None) -> dict[str, str]:
    """Return the variable that enables Kafka in a worker. As in Sedna, the variable is omitted if Kafka is disabled."""
    return {"KAFKA_ENABLED": "true"} if supported else {}


def hard_example_mining(mining: HardExampleMining) -> dict[str, str]:
    """Return the variables that say how a worker detects hard examples (inputs that its model is unsure about)."""
    parameters = [{"key": pair.key, "value": pair.value} for pair in mining.parameters or ()]
    return {"HEM_NAME": mining.name, "HEM_PARAMETERS": msgspec.json.encode(parameters).decode()}


def secret_variable(name: str, *, secret: str, key: str) -> Variable:
    """Return a variable whose value the kubelet reads from a Secret."""
    return {"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}


def merge_variables(user: Iterable[Mapping[str, Any]], ours: Sequence[Variable]) -> list[dict[str, Any]]:
    """Return the user's variables followed by `ours`. A user's variable is dropped if its name is also in `ours`."""
    names = {variable["name"] for variable in ours}
    return [dict(variable) for variable in user if variable.get("name") not in names] + list(ours)
