"""Pairs pods with workers, where each pod fits only some of the workers. Does no I/O.

A pod of Sedna's Global Manager does not name the index of its worker, so `takeover` pairs such pods with the workers
that they resemble most.
"""

from collections import deque
from collections.abc import Mapping, Sequence


def maximum_matching(choices: Mapping[str, Sequence[str]]) -> dict[str, str]:
    """Give as many pods as possible a worker of their own, and return the worker of each such pod.

    This is Kuhn's algorithm for bipartite graphs. The pods take turns, and each pod takes the first free worker that it
    fits. If none is free, earlier pods move to other workers to make room. An earlier pod never ends without a worker
    for the sake of a later pod.

    :param choices: for each pod, the workers that the pod fits. Pods and workers are both in the order of preference.
    """
    pod_of: dict[str, str] = {}
    for pod in choices:
        pod_of |= _make_room(pod, choices, pod_of)
    return {pod: worker for worker, pod in pod_of.items()}


def _make_room(newcomer: str, choices: Mapping[str, Sequence[str]], pod_of: Mapping[str, str]) -> dict[str, str]:
    """Find a worker for the pod `newcomer`, and return the entries to update in `pod_of`, which maps workers to pods.

    If the newcomer takes the worker of another pod, that pod needs another worker, and so on. A breadth-first search
    finds the shortest such chain that ends at a free worker. If there is no such chain, the result is empty.
    """
    # Each entry is a pod that needs a worker, together with the changes to `pod_of` that have displaced the pod.
    displaced: deque[tuple[str, dict[str, str]]] = deque([(newcomer, {})])
    seen: set[str] = set()
    while displaced:
        pod, changes = displaced.popleft()
        for worker in choices[pod]:
            if worker not in pod_of:
                return changes | {worker: pod}
            if worker not in seen:
                seen.add(worker)
                displaced.append((pod_of[worker], changes | {worker: pod}))
    return {}
