"""Copies of an owner's children in another namespace do not affect the owner, and the operator leaves them alone."""

import copy
import runpy
from collections.abc import Callable, Sequence
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from informers import Json
from informers.objects import rfc3339
from pysedna.controller.children.model.tracking import WRITTEN_FOR
from pysedna.sedna.jobs import federated_learning, incremental_learning, joint_inference
from pysedna.testing import FakeRecorder
from pysedna.testing.apiserver import workloads
from tests.sedna.jobs import make, world

FOREIGN = "outsider"
STATEFUL_SET, JOB, REVISION = ("apps/v1", "StatefulSet"), ("batch/v1", "Job"), ("apps/v1", "ControllerRevision")
CHILDREN = [world.POD, world.SERVICE, world.SECRET, world.DEPLOYMENT, STATEFUL_SET, JOB, REVISION]


class Operator(NamedTuple):
    setup: Callable[..., object]
    definitions: Sequence[Any]
    objects: Sequence[Json]  # the last object is the owner
    edit: Json


def owner(api_version: str, kind: str, spec: Json) -> Json:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": "a", "namespace": "ns"}, "spec": spec}


@cache
def example(path: str) -> dict[str, Any]:
    return runpy.run_path(str(Path(__file__).parents[1] / "examples" / path))


def of_example(path: str, kind: str, spec: Json, edit: Json) -> Operator:
    module = example(path)
    objects = [owner("example.com/v1", kind, spec)]
    return Operator(lambda manager, **_: module["setup"](manager), [module["CRD"]], objects, edit)


def of_sedna(setup: Callable[..., object], kind: str) -> Operator:
    inputs = [*map(make.model, ("model", "little")), *map(make.dataset, ("data-0", "data-1"))]
    inputs.append(make.dataset("samples", "/data/d.txt", format="txt"))
    objects = [*inputs, owner(world.SEDNA, kind, make.spec_of(kind))]
    return Operator(setup, world.DEFINITIONS, objects, make.spec_of(kind, value="64"))


OPERATORS: dict[str, Callable[[], Operator]] = {
    "shop": lambda: of_example("shop.py", "Shop", {"image": "shop:1"}, {"image": "shop:2"}),
    "training": lambda: of_example(
        "training/controller.py", "TrainingJob", {"template": make.template()}, {"workers": 2}
    ),
    "runs to completion": lambda: of_sedna(federated_learning.setup, "FederatedLearningJob"),
    "keeps running": lambda: of_sedna(joint_inference.setup, "JointInferenceService"),
    "learns in rounds": lambda: of_sedna(incremental_learning.setup, "IncrementalLearningJob"),
}


class Scene(world.Cluster):
    """An operator with one owner. Kubernetes' own controllers see only the owner's namespace."""

    def __init__(self, operator: Operator) -> None:
        super().__init__(definitions=operator.definitions)
        self.manager = world.HandManager(self, [operator.setup], recorder=FakeRecorder())
        *_, created = map(self.create, operator.objects)
        self.kind = created.api_version, created.kind
        self.settle()

    def all(self, kind: world.Kind) -> list[Json]:
        return self.within("ns", kind)

    def within(self, namespace: str, *kinds: world.Kind) -> list[Json]:
        found = (obj for kind in kinds for obj in world.Cluster.all(self, kind))
        return [obj for obj in found if obj["metadata"]["namespace"] == namespace]

    def collect(self) -> bool:
        return False  # the garbage collector would delete the copies that have an owner reference

    def run_deployments(self) -> bool:
        before = self.server.store.version
        for workload in self.within("ns", world.DEPLOYMENT, STATEFUL_SET, JOB):
            dependents = self.within("ns", world.POD, ("v1", "PersistentVolumeClaim"))
            for move in workloads.step(workload, dependents, rfc3339(self.time), nodes=()):
                workloads.send(self.api, move)
        for pod in self.all(world.POD):
            if "job-name" in pod["metadata"]["labels"] and pod["status"]["phase"] == "Running":
                self.set_phase(pod["metadata"]["name"], "Succeeded")
        return self.server.store.version != before

    def settle(self) -> None:
        world.pass_time(self, self.manager, 100)

    def edit_and_delete(self, edit: Json) -> list[tuple[str, str]]:
        """Return the verb and the kind of each write with which the operator follows an edit and a deletion."""
        self.manager.client.writes.clear()
        self.patch(self.kind, "a", {"spec": edit})
        self.settle()
        self.delete(self.kind, "a")
        self.settle()
        return sorted((verb, kind) for verb, kind, _ in self.manager.client.writes if kind != self.kind[1])


@cache
def undisturbed_writes(name: str) -> list[tuple[str, str]]:
    scene = Scene(operator := OPERATORS[name]())
    scene.manager.restart()
    scene.settle()
    return scene.edit_and_delete(operator.edit)


def forge(scene: Scene, child: Json, draw: Callable[..., Any]) -> None:
    """Create a copy of `child` in the foreign namespace. The simplest copy is the most convincing one."""
    old, forged = child["metadata"], copy.deepcopy(child)
    metadata = forged["metadata"] = {"namespace": FOREIGN, "name": old["name"] + draw(st.sampled_from(["", "-copy"]))}
    for part in ("labels", "annotations"):
        left_out = draw(st.sets(st.sampled_from(sorted(old[part])))) if old.get(part) else ()
        metadata[part] = {name: value for name, value in old.get(part, {}).items() if name not in left_out}
    if (written_for := metadata["annotations"].get(WRITTEN_FOR)) and not draw(st.booleans()):
        metadata["annotations"][WRITTEN_FOR] = f"{written_for.split()[0]} {FOREIGN}/{metadata['name']}"
    if not draw(st.booleans()):
        metadata["ownerReferences"] = old.get("ownerReferences")
    if child["kind"] == "Service":  # an address cannot be allocated twice
        forged["spec"] = {"clusterIP": "None"}
    elif child["kind"] == "Job":
        forged["spec"]["manualSelector"] = True
    key = scene.create(forged).key
    if child["kind"] == "Pod":
        status = {"phase": draw(st.sampled_from(["Failed", "Succeeded", "Running"]))}
        scene.api.resource(world.POD).patch(key, {"status": status}, subresource="status")


@pytest.mark.parametrize("name", OPERATORS)
@settings(max_examples=8)
@given(data=st.data())
def test_copies_in_a_foreign_namespace_change_nothing_and_are_not_written_to(name: str, data: st.DataObject) -> None:
    scene = Scene(operator := OPERATORS[name]())
    before, children = scene.within("ns", scene.kind, *CHILDREN), scene.within("ns", *CHILDREN)
    assert children
    for child in children:
        forge(scene, child, data.draw)
    copies = scene.within(FOREIGN, *CHILDREN)
    scene.settle()
    scene.manager.restart()  # the copies may have caused no reconcile
    scene.settle()
    assert scene.within("ns", scene.kind, *CHILDREN) == before
    assert scene.edit_and_delete(operator.edit) == undisturbed_writes(name)
    assert scene.within(FOREIGN, *CHILDREN) == copies
