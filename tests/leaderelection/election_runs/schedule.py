"""Draws the faults of a run from a seed."""

import random
from enum import StrEnum
from typing import NamedTuple


class Kind(StrEnum):
    """What happens to a candidate, or to the API server."""

    LOSE_REQUESTS = "its requests are lost"
    LOSE_RESPONSES = "the responses to it are lost"
    CUT_OFF = "it is cut off"
    FREEZE = "it is frozen"
    KILL = "it is killed, and replaced later"
    RESIGN = "it resigns"
    HANG_SERVER = "the API server hangs"
    KILL_SERVER = "the API server is killed, and restarted later"


SERVER_KINDS = (Kind.HANG_SERVER, Kind.KILL_SERVER)
CANDIDATE_KINDS = tuple(kind for kind in Kind if kind not in SERVER_KINDS)


class Fault(NamedTuple):
    """One fault; `start` and `end` are seconds since the first leader acted."""

    start: float
    end: float
    kind: Kind
    leader: bool = False
    """Whether it happens to the process that leads then, if there is one, or to another candidate."""

    def __str__(self) -> str:
        target = "" if self.kind in SERVER_KINDS else " (the leader)" if self.leader else " (a standby)"
        return f"{self.start:5.1f} to {self.end:5.1f} s: {self.kind}{target}"


def generate(seed: int, lease_duration: float) -> list[Fault]:
    """Return the faults of a run, in order.

    At any time there are at most two faults of candidates and one of the API server. Their lengths are around the lease
    duration, because that is where an election can go wrong.
    """
    source = random.Random(seed)
    faults = []
    for kinds, least, most in ((CANDIDATE_KINDS, 1, 3), (CANDIDATE_KINDS, 0, 2), (SERVER_KINDS, 0, 1)):
        time = 0.0
        for _ in range(source.randint(least, most)):
            start = time + source.uniform(0, lease_duration)
            time = start + lease_duration * source.choice([0.3, 1.0, 1.5, 2.0, 2.5]) * source.uniform(0.8, 1.2)
            faults.append(Fault(start, time, source.choice(kinds), leader=source.random() < 0.75))
    return sorted(faults)
