"""Puts data on the nodes of a cluster: python prepare.py FOLDER, which is the --directory of the cluster.

Three factories measure their machines, and want to tell six kinds of faults apart. Each of them has seen only a few
kinds.
"""

import sys
from pathlib import Path

import numpy as np
from network import FEATURES, KINDS, Array, Network

FAULTS_SEEN = {"edge-1": [400, 400, 8, 0, 0, 0], "edge-2": [0, 0, 400, 400, 8, 0], "edge-3": [8, 0, 0, 0, 400, 400]}


def measurements(counts: list[int], seed: int) -> tuple[Array, Array]:
    """Invent measurements. `counts`: the number of examples of each kind. Each kind has two patterns."""
    signs = np.random.default_rng(7).normal(0, 2, (KINDS, 2, FEATURES))
    rng = np.random.default_rng(seed)
    y = np.repeat(np.arange(KINDS), counts)
    return signs[y, rng.integers(0, 2, len(y))] + rng.normal(0, 1.3, (len(y), FEATURES)), y


def place(path: Path) -> Path:
    """Create the folder of a file."""
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


Path(sys.argv[1]).mkdir(mode=0o700, exist_ok=True)  # logs and secrets will be there, too
nodes = Path(sys.argv[1]) / "nodes"
test_x, test_y = measurements([300] * KINDS, seed=99)
for node in ("cloud", *FAULTS_SEEN):
    np.savez(place(nodes / node / "models/faults/test.npz"), x=test_x, y=test_y)
data = {node: measurements(counts, seed) for seed, (node, counts) in enumerate(FAULTS_SEEN.items())}
for node, (x, y) in data.items():
    np.savez(place(nodes / node / "data/train.npz"), x=x, y=y)
    alone = Network()
    alone.train(x, y, epochs=30)
    print(f"{node} alone: accuracy {alone.accuracy(test_x, test_y):.2f}")

small = Network(hidden=3)  # for examples/joint_inference
small.train(*(np.concatenate(part) for part in zip(*data.values(), strict=True)), epochs=20)
np.savez(place(nodes / "edge-1/models/small/model.npz"), *small.weights)
print(f"small model: accuracy {small.accuracy(test_x, test_y):.2f}")
