"""`Scenario`: the choices that hold for a whole history. Pure."""

import random
from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True, slots=True)
class Scenario:
    """What a seed has drawn."""

    seed: int
    replicas: Literal["desired", "omitted", "copied"]
    """Whether the manifest has the replicas of the Database, none, or those of the existing StatefulSet.

    An autoscaler sets the replicas in the last two cases.
    """
    partition_by: Literal["manifest", "others"]
    replaces: bool
    """The value of ``Owns(replace=...)``. Without it, the user edits no immutable field but the size of the volumes."""
    has_slow_controller: bool
    has_kills: bool
    restores: bool


def draw(seed: int) -> Scenario:
    dice = random.Random(f"scenario {seed}")
    return Scenario(
        seed,
        replicas=dice.choice(("desired", "omitted", "copied")),
        partition_by=dice.choice(("manifest", "others")),
        replaces=dice.random() < 0.85,
        has_slow_controller=dice.random() < 0.5,
        has_kills=dice.random() < 0.6,
        restores=dice.random() < 0.4,
    )
