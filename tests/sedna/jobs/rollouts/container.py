"""`Container`: a worker without a readiness probe, which a kubelet restarts with its real backoff."""

from dataclasses import dataclass

from pysedna.testing.cluster.nodes.container_status import restart_delay

LIFE = 6.0  # the seconds for which a faulty worker runs


@dataclass
class Container:
    """The container is ready whenever it runs. `since` is the time of its last start or exit."""

    since: float
    runs: bool = True
    restarts: int = 0

    def next_change(self, *, is_faulty: bool) -> float:
        if self.runs:
            return self.since + LIFE if is_faulty else float("inf")
        return self.since + restart_delay(self.restarts + 1, base=10, longest=300)

    def advance(self, now: float, *, is_faulty: bool) -> bool:
        """Exit and restart as far as that is due. Return whether anything has changed.

        The first restart is immediate, so that only the number of restarts shows it.
        """
        before = self.runs, self.restarts
        while now >= self.next_change(is_faulty=is_faulty):
            self.since, self.runs, self.restarts = now, not self.runs, self.restarts + (not self.runs)
        return (self.runs, self.restarts) != before
