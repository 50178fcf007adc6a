"""`Scenario`: the durations, faults and clock rates to simulate, as chosen on the command line or on the HTML page."""

import math
from dataclasses import asdict, dataclass
from fractions import Fraction
from typing import Literal

from leaderelection.sim.simulation import SimConfig, Simulation
from leaderelection.sim.timeline import page


@dataclass(frozen=True)
class Fault:
    """A period in which a candidate is cut off from the API server, or in which its process is paused."""

    kind: Literal["cut", "paused"]
    name: str
    start: int
    """For "paused", the first paused second. For "cut", the last second in which the candidate is still connected."""
    end: int | None
    """The first second after the fault, or None if the fault never ends."""

    def covers(self, time: int) -> bool:
        """Return whether the second `time` lies between the start and the end."""
        return self.start <= time < (math.inf if self.end is None else self.end)


@dataclass(frozen=True)
class Scenario:
    """The settings of one simulation. The candidates are named c1, c2 and so on."""

    config: SimConfig
    rates: tuple[Fraction, ...]
    """How fast the clock of each candidate runs."""
    faults: tuple[Fault, ...]

    @property
    def limit(self) -> int:
        """The longest time to simulate, in seconds. By that time, the candidates have reacted to the last fault."""
        reaction = max(self.config.lease_duration, self.config.renew_deadline) + 2 * self.config.retry_period
        return max(40, math.ceil((self._last_fault + reaction / min(Fraction(1), *self.rates)) / 10) * 10)

    @property
    def _last_fault(self) -> int:
        """The time by which every fault has started, and every fault that ends has ended."""
        return max((fault.start + 1 if fault.end is None else fault.end for fault in self.faults), default=0)

    def run(self) -> Simulation:
        """Run the simulation, and end it shortly after its last event. Renewals do not count as events here.

        The run includes the start and the end of every fault, so only a fault that never ends is in effect at its end.
        """
        events = [entry.when for entry in self._simulate(self.limit).log if entry.what != "renews"]
        last = max(*events, self._last_fault)
        return self._simulate(min(self.limit, max(40, math.ceil((last + 4) / 10) * 10)))

    def _is_hit(self, kind: str, name: str, time: int) -> bool:
        """Return whether a kind of fault is in effect. A cut begins a second late, unless it follows another."""
        own = [fault for fault in self.faults if (fault.kind, fault.name) == (kind, name)]
        seconds = (time - 1, time) if kind == "cut" else (time,)
        return all(any(fault.covers(second) for fault in own) for second in seconds)

    def _simulate(self, end: int) -> Simulation:
        names = [f"c{number}" for number in range(1, len(self.rates) + 1)]
        simulation = Simulation(self.config, *names)
        for name, rate in zip(names, self.rates, strict=True):
            simulation.set_clock(name, rate=rate)
        for time in range(end):
            cut = {name for name in names if self._is_hit("cut", name, time)}
            for name in names:
                if name in cut:
                    simulation.partition(name)
            for name in names:
                if name not in cut:
                    simulation.heal(name)
                (simulation.pause if self._is_hit("paused", name, time) else simulation.resume)(name)
            simulation.tick()
        return simulation

    def html(self) -> str:
        """Return a self-contained HTML page on which the user can view and change the scenario."""
        return page(self.settings())

    def settings(self) -> dict[str, object]:
        """Return the scenario as a JSON-serializable dict, for the HTML page."""
        return {
            "lease": self.config.lease_duration,
            "renew": self.config.renew_deadline,
            "retry": self.config.retry_period,
            "rates": [rate.as_integer_ratio() for rate in self.rates],
            "faults": [asdict(fault) for fault in self.faults],
        }
