"""How much processor time does the embedded cluster need for one write, without HTTP?

    python benchmarks/bench_writes.py

A write includes decoding, defaults, validation, the managers of the fields, and the new version in the store.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

import script
from tables import Figures, Run, Table

from informers import ObjectKey
from pysedna.apiserver.registry.backend import Registry, WriteOptions
from pysedna.apiserver.registry.kinds import built_in
from pysedna.apiserver.registry.patches import MERGE
from pysedna.apiserver.registry.writes import Writes
from pysedna.localcluster.http.webhook_calls import Caller

TIME = "CPU us per write"
GOAL = 150
PODS = 200
BATCH = 10
POD = built_in("Pod")
OPTIONS = WriteOptions(manager="benchmark")

Write = Callable[[Writes, int], Coroutine[Any, Any, object]]


def pod(number: int, label: str = "") -> dict[str, Any]:
    container = {"name": "c", "image": "i", "env": [{"name": "A", "value": "1"}], "ports": [{"containerPort": 80}]}
    return {"metadata": {"name": f"pod-{number}", "labels": {"a": label}}, "spec": {"containers": [container]}}


def create(writes: Writes, number: int) -> Coroutine[Any, Any, object]:
    return writes.create(POD, "default", pod(PODS + number), OPTIONS)


def patch_status(writes: Writes, number: int) -> Coroutine[Any, Any, object]:
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}
    status = {"phase": "Running", "podIP": f"10.0.{number // 250 % 250}.{number % 250}", "conditions": [ready]}
    key = ObjectKey("default", f"pod-{number % PODS}")
    return writes.patch(POD, key, MERGE, {"status": status}, "status", OPTIONS)


def replace(writes: Writes, number: int) -> Coroutine[Any, Any, object]:
    key = ObjectKey("default", f"pod-{number % PODS}")
    return writes.replace(POD, key, pod(number % PODS, str(number)), None, OPTIONS)


def apply(writes: Writes, number: int) -> Coroutine[Any, Any, object]:
    config = {"apiVersion": "v1", "kind": "Pod", **pod(number % PODS, str(number))}
    return writes.apply(POD, ObjectKey("default", f"pod-{number % PODS}"), config, None, OPTIONS)


def run(write: Write, batches: int) -> Figures:
    """The fastest batch counts, because others were interrupted."""
    backend = Registry(state=None, committed=lambda event: None)
    writes = Writes(backend, Caller(backend.store).call)
    for number in range(PODS):
        _finish(apply(writes, number))
    best = float("inf")
    for batch in range(batches):
        start = time.process_time()
        for number in range(batch * BATCH, (batch + 1) * BATCH):
            _finish(write(writes, number))
        best = min(best, time.process_time() - start)
    return {TIME: best / BATCH * 1e6}


def _finish(write: Coroutine[Any, Any, object]) -> None:
    """Run a write to its end; without webhooks it never waits."""
    try:
        write.send(None)
    except StopIteration:
        return
    raise RuntimeError("a write waits")


def measure(table: Table, quick: bool) -> None:
    writes: dict[str, Write] = {
        "create a pod": create,
        "patch its status": patch_status,
        "replace it": replace,
        "apply it": apply,
    }
    runs: dict[str, Run] = {name: partial(run, write, 2 if quick else 300) for name, write in writes.items()}
    table.measure("Writes to the embedded cluster", runs)
    for name in list(writes)[:3]:
        table.goal(f"{name}, us", table.spread(name, TIME), at_most=GOAL)


main = script.command("Writes", {"writes": measure})

if __name__ == "__main__":
    main()
