"""Compute the desired entries of the BPF map, and the changes that the map needs. This module does no I/O."""

from collections.abc import Callable, Iterable, Mapping, Set
from dataclasses import dataclass

from qrm.oom.automatic import effective_priority
from qrm.pods import Pod
from qrm.qos import IGNORED


def desired_entries(pods: Iterable[Pod], resolver: Callable[[str], int | None]) -> dict[int, int]:
    """Return the desired entries of the map, as {cgroup ID: priority}. Pods with the priority `IGNORED` get no entry.

    :param resolver: returns the cgroup ID of a container, or None if it has no cgroup
    """
    running = [pod for pod in pods if pod.containers and pod.priority != IGNORED]
    effective = effective_priority(running)
    return {
        cgroup: effective(pod)
        for pod in running
        for container in pod.containers.values()
        if (cgroup := resolver(container)) is not None
    }


@dataclass(frozen=True, slots=True)
class Diff:
    """The changes to make to the map. Apply the removals first, to make room for new entries."""

    remove: frozenset[int]
    write: dict[int, int]
    """The entries to write, ordered from the highest priority to the lowest."""
    missed: frozenset[int]
    """The cgroup IDs whose map entries are no longer desired, but are not removed yet.

    Pass this set to the next call of the function `diff`, which removes the entries if they are still not desired.
    """
    left_out: dict[int, int]
    """The desired entries that do not fit into the map. They are the entries with the lowest priorities."""


def diff(
    current: Mapping[int, int],
    wanted: Mapping[int, int],
    *,
    missed: Set[int] = frozenset(),
    capacity: int | None = None,
) -> Diff:
    """Compare the current entries of the map with the desired entries, and return the changes to make.

    The desired entries are computed from a list of pods, and that list might be incomplete for a moment. So an entry is
    removed only after it has been missing from the desired entries in two consecutive calls.

    :param wanted: the desired entries, as returned by `desired_entries`
    :param missed: `Diff.missed` from the previous call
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
