"""Prints the CPU time of the test tools and of `pysedna manifests` for an operator whose CRD has seven pod templates.

Run it with `python benchmarks/large_crd.py`. There is no peer, so compare the figures of two checkouts.
"""

import os
import subprocess
import sys
import tempfile
import time
import warnings
from collections.abc import Callable

import msgspec
from lightkube.models.core_v1 import ConfigMap, PodTemplateSpec

from pysedna import Context, CustomResource, Manager, Status, crd
from pysedna.testing import FakeClient, assert_converges, reconcile_once


class FleetSpec(msgspec.Struct):
    """A text, and a pod template for each role."""

    text: str
    head: PodTemplateSpec
    worker: PodTemplateSpec | None = None
    submitter: PodTemplateSpec | None = None
    proxy: PodTemplateSpec | None = None
    exporter: PodTemplateSpec | None = None
    backup: PodTemplateSpec | None = None
    restore: PodTemplateSpec | None = None


class Fleet(CustomResource):
    """A kind with a large CRD."""

    api_version = "example.com/v1"
    spec: FleetSpec
    status: Status


CRD = crd(Fleet)
EXAMPLE = {
    "apiVersion": "example.com/v1",
    "kind": "Fleet",
    "metadata": {"name": "a", "namespace": "default"},
    "spec": {"text": "one", "head": {"spec": {"containers": [{"name": "main", "image": "example.com/main:1"}]}}},
}


def reconcile(fleet: Fleet, context: Context) -> None:
    """Keep the text in a ConfigMap."""
    context.apply_children([ConfigMap(data={"text": fleet.spec.text})])


def setup(manager: Manager) -> None:
    """Add the reconciler."""
    manager.reconciler(Fleet, reconcile, owns=[ConfigMap])


def _unit_test() -> None:
    client = FakeClient(kinds=[CRD])
    client.resource("example.com/v1", "Fleet").create(EXAMPLE)
    reconcile_once(setup, client, "default/a")


def _manifests() -> None:
    with tempfile.TemporaryDirectory() as folder:
        command = [sys.executable, "-m", "pysedna", "manifests", "--name", "fleet", "--output", folder, __file__]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def _cpu_seconds(function: Callable[[], object], times: int) -> float:
    def used() -> float:
        return time.process_time() + sum(os.times()[2:4])  # with the child processes

    start = used()
    for _ in range(times):
        function()
    return (used() - start) / times


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    _unit_test()  # the first test pays for the imports
    figures = {
        "a test with FakeClient": _cpu_seconds(_unit_test, 100),
        "assert_converges": _cpu_seconds(lambda: assert_converges(setup, EXAMPLE), 1),
        "pysedna manifests": _cpu_seconds(_manifests, 3),
    }
    for name, seconds in figures.items():
        print(f"{name}: {seconds:.3g} s")
