"""The model of a worker: the network that examples/federated_learning trains."""

from typing import Any

import numpy as np
from sedna_worker import settings

with np.load(f"{settings.model_url}/model.npz") as data:
    inner, inner_bias, outer, outer_bias = (data[name] for name in data.files)


def probabilities(examples: list[list[float]]) -> np.ndarray[Any, Any]:
    """The probability of each kind, one row per example."""
    scores = np.exp(np.maximum(np.array(examples) @ inner + inner_bias, 0) @ outer + outer_bias)
    return np.asarray(scores / scores.sum(1, keepdims=True))
