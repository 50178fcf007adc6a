"""Compares the log of the experiment with a simulation of the same partition. This module does no I/O.

The simulator counts whole seconds, and its candidates have no jitter. A real candidate waits for a random time between
its attempts, so it sees both the last renewal and the expiry of the Lease with a random delay. The prediction and the
measurement therefore agree if both are in the range that these delays allow. On a busy machine, the range
is extended by the stalls that the processes have logged.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from examples.network_partition.log import REACTION, Entry, stalled_seconds
from examples.network_partition.partition import LEADER, SUCCESSOR
from leaderelection import Config
from leaderelection.sim import SimConfig, SimEvent, Simulation, Timeline


@dataclass(frozen=True, slots=True)
class Timing:
    """The predicted, measured and allowed times of one event, in seconds after the leader's last renewal."""

    event: str
    predicted: float
    measured: float
    allowed: tuple[float, float]
    """The earliest and the latest time."""

    @property
    def agrees(self) -> bool:
        """True if both the predicted and the measured time are in the allowed range."""
        earliest, latest = self.allowed
        return all(earliest <= time <= latest for time in (self.predicted, self.measured))


@dataclass(frozen=True, slots=True)
class Comparison:
    """The result of the experiment."""

    predicted: Timeline
    measured: Timeline
    """The real events, rounded to whole seconds so that the simulator can draw them."""
    stop: Timing
    takeover: Timing
    gap: float
    """The seconds from the leader's last action to the successor's first action; negative if they overlapped."""

    def checks(self) -> dict[str, bool]:
        """Return each rule that the election must follow, and whether the election has followed it."""
        return {
            f"{LEADER} and {SUCCESSOR} never acted as the leader at the same time": self.gap > 0,
            f"{LEADER} stopped within the allowed range": self.stop.agrees,
            f"{SUCCESSOR} took over within the allowed range": self.takeover.agrees,
        }


def compare(entries: Sequence[Entry], config: Config) -> Comparison:
    """Simulate the partition that the log describes, and compare the simulation with the log.

    :param entries: the log of a complete experiment, as `run_partition` returns it
    :param config: the durations of the candidates, in whole seconds
    """

    def times(who: str, what: str) -> list[float]:
        return [entry.time for entry in entries if (entry.who, entry.what) == (who, what)]

    writes = [entry.time for entry in entries if (entry.what, entry.detail) == ("stored", LEADER)]
    start, renewal = writes[0], writes[-1]
    stop, takeover = times(LEADER, "stopped")[-1], times(SUCCESSOR, "started")[0]
    cut = times("driver", "cut off")[0]
    predicted = _predict(config, cut=round(cut - start), at_least=round(max(stop, takeover) - start) + 1)
    ticks = {(event.who, event.what): event.when for event in predicted.log}  # the last tick of each type of event
    last_write = ticks.get((LEADER, "renews"), 0)
    stop_range = _stop_range(entries, config, renewal=renewal, stop=stop)
    takeover_range = _takeover_range(entries, config, renewal=renewal, takeover=takeover)
    events = [
        SimEvent(LEADER, 0, "leads"),
        SimEvent(LEADER, round(cut - start), "cut off"),
        SimEvent(LEADER, round(stop - start), "stops", f"{stop - renewal:.1f} s after its last renewal"),
        SimEvent(SUCCESSOR, round(takeover - start), "leads", f"{takeover - renewal:.1f} s after the last renewal"),
    ]
    return Comparison(
        predicted=predicted,
        measured=replace(predicted, log=tuple(sorted(events, key=lambda event: event.when))),
        stop=Timing(f"{LEADER} stops", ticks[LEADER, "stops"] - last_write, stop - renewal, stop_range),
        takeover=Timing(
            f"{SUCCESSOR} takes over", ticks[SUCCESSOR, "leads"] - last_write, takeover - renewal, takeover_range
        ),
        gap=times(SUCCESSOR, "act")[0] - times(LEADER, "act")[-1],
    )


def _stop_range(entries: Sequence[Entry], config: Config, *, renewal: float, stop: float) -> tuple[float, float]:
    """Return the allowed seconds from the last stored renewal until the leader stops.

    The leader counts from the time at which it sent the renewal, so a stall before the renewal was stored makes the
    stop seem early. A stall of the leader at its deadline delays the stop.
    """
    early = stalled_seconds(entries, since=renewal - config.attempt_timeout, until=renewal)
    late = stalled_seconds(entries, since=renewal + config.renew_deadline, until=stop, who=LEADER)
    return config.renew_deadline - REACTION - early, config.renew_deadline + REACTION + late


def _takeover_range(
    entries: Sequence[Entry], config: Config, *, renewal: float, takeover: float
) -> tuple[float, float]:
    """Return the allowed seconds from the last stored renewal until the takeover. Stalls can only delay a takeover."""
    late = sum(stalled_seconds(entries, since=renewal, until=takeover, who=who) for who in (SUCCESSOR, "server"))
    return config.lease_duration, config.max_failover() + REACTION + late


def _predict(config: Config, *, cut: int, at_least: int) -> Timeline:
    """Simulate an election in which the leader is cut off, until the successor is the only leader.

    :param config: the durations of the candidates, in whole seconds
    :param cut: the last second in which the leader is connected
    :param at_least: the minimum number of seconds to simulate
    """
    durations = SimConfig(int(config.lease_duration), int(config.renew_deadline), int(config.retry_period))
    simulation = Simulation(durations, LEADER, SUCCESSOR)
    simulation.tick(cut + 1)
    simulation.partition(LEADER)
    while simulation.now < at_least or simulation.believed_leaders() != [SUCCESSOR]:
        simulation.tick()
    simulation.tick(durations.retry_period)  # the experiment also continues until the successor has renewed the Lease
    return simulation.timeline()
