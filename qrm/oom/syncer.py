"""`Syncer`: the backend that keeps a BPF map in step with the pods, for kernels with a policy that reads the map."""

from __future__ import annotations

import errno
from collections.abc import Collection, ItemsView, Mapping
from dataclasses import replace
from typing import Protocol

from qrm.cgroups import check_found
from qrm.errors import BpfError
from qrm.oom.cgroup_ids import PodCgroups
from qrm.oom.desired import desired_entries, diff
from qrm.pods import Pod

_NAMED = 5
"""How many pods an error names."""


class PriorityMap(Protocol):
    """What is used of a `qrm.bpf.HashMap`."""

    max_entries: int

    def items(self) -> ItemsView[int, int]: ...
    def delete(self, key: int) -> bool: ...
    def update_batch(self, entries: Mapping[int, int]) -> None: ...


class Maps(Protocol):
    """Provides the map, as `qrm.bpf.MapInitializer` does."""

    def current(self) -> PriorityMap:
        """Return the map to write to, without waiting, or raise `BpfError`."""

    def close(self) -> None:
        """Close the map."""


class Cgroups(Protocol):
    """Finds cgroup IDs, as `qrm.oom.cgroup_ids.CgroupIds` does."""

    def find(self, containers: Collection[str]) -> Mapping[str, int]:
        """Return {container ID: cgroup ID} for `containers`, which are all on this node, as far as they exist."""

    def unlisted(self, pod: Pod) -> Collection[int]:
        """Return the IDs of a pod's other cgroups, in which a sandboxed runtime keeps its processes."""

    def of_pod(self, uid: str) -> PodCgroups:
        """Return the cgroups of a pod, and all others."""


class Syncer:
    """Gives every container an entry {cgroup ID: priority}, and removes the entries of containers that are gone.

    It implements `qrm.agent.Backend`. It only writes differences, and the entries outlast it.
    """

    def __init__(self, maps: Maps, cgroups: Cgroups) -> None:
        self._maps = maps
        self._cgroups = cgroups
        self._missed: frozenset[int] = frozenset()
        self._pods: Collection[Pod] = ()
        self._ids: Mapping[str, int] = {}  # the cgroup IDs of their containers
        self._removed: set[str] = set()  # pods that the list may still have for a moment

    def sync(self, pods: Collection[Pod]) -> None:
        """See `Backend.sync`.

        :raises BpfError: there is no map; or it is full, and the least important pods have no entry
        :raises QrmError: no container has a cgroup, so the cgroups of this process are not those of the node
        """
        if pods:
            self._removed &= {pod.uid for pod in pods}
        pods = [pod for pod in pods if pod.uid not in self._removed]
        if not pods:
            return
        priorities = self._maps.current()
        containers = [container for pod in pods for container in pod.containers.values()]
        found = dict(self._cgroups.find(containers))
        for index, pod in enumerate(pods):
            if others := {f"cgroup {number}": number for number in self._cgroups.unlisted(pod)}:
                found |= others
                pods[index] = replace(pod, containers={**pod.containers, **{name: name for name in others}})
        check_found(containers, found)
        self._pods, self._ids = pods, found
        wanted = desired_entries(pods, found.get)
        change = diff(dict(priorities.items()), wanted, missed=self._missed, capacity=priorities.max_entries)
        for key in change.remove:
            priorities.delete(key)
        priorities.update_batch(change.write)
        self._missed = change.missed
        if change.left_out:
            names = [str(pod) for pod in pods if not change.left_out.keys().isdisjoint(self._entries_of(pod))]
            more = f" and {len(names) - _NAMED} more pods" if len(names) > _NAMED else ""
            raise BpfError(
                errno.E2BIG,
                f"the BPF map is full ({priorities.max_entries} entries): {', '.join(names[:_NAMED])}{more}, the least "
                "important ones, have no entry; pin a larger map instead",
            )

    def remove(self, uid: str) -> None:
        """See `Backend.remove`. It needs no memory of the pod, so it also works after a restart."""
        self._removed.add(uid)
        priorities = self._maps.current()
        entries = dict(priorities.items()).keys()
        cgroups = self._cgroups.of_pod(uid)
        gone = entries - cgroups.all if cgroups.all else frozenset()  # cgroups that no longer exist may have been its
        known = {key for pod in self._pods if pod.uid == uid for key in self._entries_of(pod)}
        for key in entries & (cgroups.of_pod | gone | known):
            priorities.delete(key)

    def close(self) -> None:
        """See `Backend.close`."""
        self._maps.close()

    def _entries_of(self, pod: Pod) -> set[int]:
        return {self._ids[container] for container in pod.containers.values() if container in self._ids}
