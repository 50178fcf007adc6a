"""Which entries the BPF map should have, and what to change so that it has them. Pure: no map, no cgroups, no clock."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Set
from dataclasses import dataclass

from qrm.pods import Pod
from qrm.qos import IGNORED


def desired_entries(pods: Iterable[Pod], resolver: Callable[[str], int | None]) -> dict[int, int]:
    """Return the entries that the map should have, as {cgroup ID: priority}. Ignored pods have none.

    :param resolver: returns the cgroup ID of a container, or None if it has no cgroup
    """
    entries: dict[int, int] = {}
    for pod in pods:
        if pod.priority != IGNORED:
            for container in pod.containers.values():
                cgroup = resolver(container)
                if cgroup is not None:
                    entries[cgroup] = pod.priority
    return entries


@dataclass(frozen=True, slots=True)
class Diff:
    """What to change in the map. Remove first, to make room."""

    remove: frozenset[int]
    write: dict[int, int]
    """The highest priorities come first."""
    missed: frozenset[int]
    """Entries that are unwanted for the first time. Pass them to the next `diff`."""
    left_out: dict[int, int]
    """Entries for which there is no room. No other entry is less important."""


def diff(
    current: Mapping[int, int],
    wanted: Mapping[int, int],
    *,
    missed: Set[int] = frozenset(),
    capacity: int | None = None,
) -> Diff:
    """Compare the map with the entries that it should have.

    An entry is removed when it is not wanted twice in a row, because a list of pods may be incomplete for a moment.

    :param missed: those that were not wanted the last time
    :param capacity: how many entries the map can hold
    """
    unwanted = current.keys() - wanted.keys()
    newly_missed = frozenset(unwanted - missed)
    remove = unwanted & missed
    left_out: dict[int, int] = {}
    excess = 0 if capacity is None else len(wanted) + len(newly_missed) - capacity
    if excess > 0:
        least_important = sorted(wanted, key=lambda key: (wanted[key], key in current, key))[:excess]
        left_out = {key: wanted[key] for key in least_important}
        remove |= left_out.keys() & current.keys()
    changed = [(key, value) for key, value in wanted.items() if current.get(key) != value and key not in left_out]
    changed.sort(key=lambda entry: -entry[1])
    return Diff(frozenset(remove), dict(changed), newly_missed, left_out)
