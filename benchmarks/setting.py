"""What every table is measured with."""

from dataclasses import dataclass

from cluster import Cluster
from programs import Programs


@dataclass(frozen=True, slots=True)
class Setting:
    """A new cluster, the installed programs, and how much work to do."""

    cluster: Cluster
    programs: Programs
    rounds: int
    quick: bool

    def size(self, full: int) -> int:
        """Return a number of objects: a fiftieth in a quick run."""
        return max(2, full // 50) if self.quick else full
