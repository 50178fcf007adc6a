"""Manifests of workloads named "db", and a cluster on which the model of `assert_converges` runs them."""

from informers.objects.views import Json
from pysedna.testing.convergence.scenario import Scenario, StepRecord
from pysedna.testing.convergence.world import SimulatedClock, World

_CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


def template(image: str, **spec: object) -> Json:
    return {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "db", "image": image}], **spec}}


def workload(kind: str, **spec: object) -> Json:
    spec = {"selector": {"matchLabels": {"app": "db"}}, "template": template("db:1"), **spec}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "db"}, "spec": spec}


def stateful_set(**spec: object) -> Json:
    claims = [{"metadata": {"name": "data"}, "spec": _CLAIM}]
    return workload("StatefulSet", serviceName="db", volumeClaimTemplates=claims, **spec)


def job(image: str, **spec: object) -> Json:
    spec = {"backoffLimit": 0, "template": template(image, restartPolicy="Never"), **spec}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "db"}, "spec": spec}


def empty_world() -> World:
    scenario = Scenario(lambda _: None, (), (), (), (), True, None, None, None, (), (), 1.0)
    return World(scenario, SimulatedClock(lambda _: None), [StepRecord("Start")])


def settle(world: World) -> None:
    for _ in range(100):
        world.collect_garbage()
        if not (moves := world.next_moves()):
            return
        for move in moves:
            world.make(move)
    raise AssertionError(f"the model does not converge: {moves}")
