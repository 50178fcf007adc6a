"""Random scenarios for the tests of the simulator. Each call returns the same ones."""

import random
from fractions import Fraction

from leaderelection.sim import SimConfig
from leaderelection.sim.scenario import Fault, Scenario


def scenarios(count: int) -> list[Scenario]:
    draw, scenarios = random.Random(1), []
    for _ in range(count):
        candidates = draw.randint(1, 5)
        rates = [Fraction(draw.randint(5, 20), 10) if draw.random() < 0.3 else Fraction(1) for _ in range(candidates)]
        faults = []
        for _ in range(draw.randint(0, 4)):
            start = draw.randint(0, 40)
            end = draw.choice([None, start + draw.randint(1, 40)])
            faults.append(Fault(draw.choice(["cut", "paused"]), f"c{draw.randint(1, candidates)}", start, end))
        config = SimConfig(draw.randint(1, 30), draw.randint(1, 40), draw.randint(1, 6))
        scenarios.append(Scenario(config, tuple(rates), tuple(faults)))
    return scenarios
