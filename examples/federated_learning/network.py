"""A small neural network with one hidden layer. Replace it with your own model."""

from typing import Any

import numpy as np

FEATURES, KINDS = 8, 6
Array = np.ndarray[Any, Any]


class Network:
    """Tells the kind of an example from its features. `weights`: those of a trained network, or None for a new one."""

    def __init__(self, weights: list[Array] | None = None, *, hidden: int = 32) -> None:
        rng = np.random.default_rng(0)
        shapes = (FEATURES, hidden), (hidden, KINDS)
        new = [part for shape in shapes for part in (rng.normal(0, 0.3, shape), np.zeros(shape[1]))]
        self.weights = new if weights is None else weights

    def probabilities(self, x: Array) -> Array:
        """The probability of each kind, one row per example."""
        inner, inner_bias, outer, outer_bias = self.weights
        scores = np.maximum(x @ inner + inner_bias, 0) @ outer + outer_bias
        scores = np.exp(scores - scores.max(1, keepdims=True))
        return np.asarray(scores / scores.sum(1, keepdims=True))

    def accuracy(self, x: Array, y: Array) -> float:
        """The share of examples that it gets right."""
        return float((self.probabilities(x).argmax(1) == y).mean())

    def train(self, x: Array, y: Array, *, epochs: int, rate: float = 0.05) -> None:
        """Look at all examples `epochs` times, 32 at a time."""
        rng = np.random.default_rng()
        for _ in range(epochs):
            for part in np.array_split(rng.permutation(len(y)), len(y) // 32 + 1):
                inner, inner_bias, outer, _ = self.weights
                active = np.maximum(x[part] @ inner + inner_bias, 0)
                error = (self.probabilities(x[part]) - np.eye(KINDS)[y[part]]) / len(part)
                back = (error @ outer.T) * (active > 0)
                steps = x[part].T @ back, back.sum(0), active.T @ error, error.sum(0)
                self.weights = [old - rate * step for old, step in zip(self.weights, steps, strict=True)]
