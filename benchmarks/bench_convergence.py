"""How long does `assert_converges` take?

    python benchmarks/bench_convergence.py

Every write adds about six runs of the whole scenario, so the time grows with the square of the writes.
"""

from __future__ import annotations

import time
from functools import partial
from typing import Any

import script
from tables import Figures, Run, Table

from informers import Client
from pysedna.controller import Context, Manager
from pysedna.testing import FakeClient, assert_converges

APP = ("example.com/v1", "App")
TIME = "CPU seconds"
GOALS = {10: 2, 50: 20}  # seconds, by writes
WRITES_PER_RELEASE = 5  # four children and the status


def reconcile(app: dict[str, Any], context: Context) -> None:
    context.apply_children(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"part-{index}"}, "data": app["spec"]}
        for index in range(WRITES_PER_RELEASE - 1)
    )


def setup(manager: Manager) -> None:
    manager.reconciler(APP, reconcile, owns=[("v1", "ConfigMap")])


def release(number: int, client: Client) -> None:
    app = {"metadata": {"name": "shop", "namespace": "default"}, "spec": {"release": str(number)}}
    client.resource(APP).apply(app, field_manager="benchmark")


def delete(client: FakeClient) -> None:
    client.resource(APP).delete("default/shop")


def run(writes: int) -> Figures:
    releases = [partial(release, number) for number in range(writes // WRITES_PER_RELEASE)]
    start = time.process_time()
    runs = assert_converges(setup, [*releases, delete])
    return {TIME: time.process_time() - start, "runs": runs}


def measure(table: Table, quick: bool) -> None:
    runs: dict[str, Run] = {
        f"{writes} writes": partial(run, WRITES_PER_RELEASE if quick else writes) for writes in GOALS
    }
    table.measure("Checking a scenario under every single fault", runs)
    for name, seconds in zip(runs, GOALS.values(), strict=True):
        table.goal(f"{name}, s", table.spread(name, TIME), at_most=seconds)


main = script.command("Convergence", {"convergence": measure})

if __name__ == "__main__":
    main()
