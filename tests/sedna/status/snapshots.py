"""A made-up plant with any number of jobs, some of them in trouble, for tests of the page and to look at it.

Run it to get a page to look at: python tests/sedna/status/snapshots.py [10|300|outage|hostile|calm]
"""

import random
import sys
import time
from collections.abc import Callable

from msgspec.structs import replace

from informers.objects.timestamps import rfc3339
from pysedna.controller.loop.reporting.metrics import CollectorRegistry
from pysedna.controller.manager.health import HealthServer
from pysedna.sedna.status.snapshot import (
    Condition,
    ControllerLoad,
    Event,
    Job,
    Leader,
    Link,
    Node,
    Server,
    Snapshot,
    ThisManager,
    WorkerPod,
)
from pysedna.sedna.status.web import StatusPage

FL, JI = "FederatedLearningJob", "JointInferenceService"
PLACES = ("assembly", "body", "foundry", "packaging", "paint", "press", "warehouse", "yard")
TASKS = ("weld-seams", "bearing-noise", "surface-defects", "gate-plates", "pallet-count", "mask-check")
HOUR = 3600.0

HOSTILE = (
    "<img src=x onerror=alert(1)>",
    "</script><script>alert(2)</script>",
    '"><svg onload=alert(3)>',
    "__proto__",
    "constructor",
    "$(touch /tmp/owned)`id`;'\"",
    "javascript:alert(4)",
    "\u202egnp.exe\u202c \u0007\u001b[31mred\nnew line\ttab",
    "a" * 253,
    "&lt;b&gt;&amp; %3Cb%3E {{7*7}} ${7*7}",
)


def plant(count: int, *, calm: bool = False) -> Snapshot:
    """A plant with `count` jobs. Unless it is calm, a Model is missing and a worker crashes; if large, more."""
    draw, now = random.Random(count), time.time()
    clouds = [f"cloud-{number}" for number in range(1, 5 if count > 60 else 3)]
    edges = [f"{place}-{number:02}" for place in PLACES for number in range(1, 8 if count > 60 else 2)]

    def ago(seconds: float) -> str:
        return rfc3339(now - seconds)

    def job(number: int) -> Job:
        kind, place, age = (JI if number % 3 == 2 else FL), PLACES[number % len(PLACES)], draw.uniform(1, 900) * HOUR
        name = f"{TASKS[number // len(PLACES) % len(TASKS)] if count > 60 else TASKS[number % len(TASKS)]}-{number}"
        near = [edge for edge in edges if edge.startswith(place)]
        at = draw.sample(near, min(len(near), 1 if kind == JI else 3))
        roles = (
            ["cloud worker", "edge worker"] if kind == JI else ["aggregator", *(f"trainer {i}" for i in range(len(at)))]
        )
        nodes = [draw.choice(clouds), *at]
        ends = number % 11 == 7
        state = "succeeded" if ends else "running"
        workers = [
            WorkerPod(role, f"{name}-{role.replace(' ', '-')}", node, state, ago(age))
            for role, node in zip(roles, nodes, strict=True)
        ]
        type_ = "Complete" if ends else "Running" if kind == JI else "Training"
        conditions = (Condition(type_, "True", ago(age), "WorkersRunning", "all workers are running"),)
        return Job(kind, place, name, ago(age), state, ago(age), conditions, tuple(workers))

    jobs = [job(number) for number in range(count)]
    nodes = [Node(name, False, True, ago(90 * HOUR)) for name in clouds]
    nodes += [Node(name, True, True, ago(90 * HOUR), link=Link(True, ago(90 * HOUR))) for name in edges]
    if not calm:
        _trouble(jobs, nodes, ago)
    events = [
        Event(ago(97.0 * i), "Normal", "SuccessfulCreate", job.id, f"Created Pod {job.workers[0].pod}")
        for i, job in enumerate(draw.choices([job for job in jobs if job.workers], k=40))
    ]
    loads = (
        ControllerLoad(kind, 0, 0.0, 0.016, 0, "", tuple(int(draw.expovariate(0.8)) for _ in range(60)))
        for kind in (FL, JI)
    )
    return Snapshot(
        cluster="plant-north",
        api=Server(True, ago(70 * HOUR)),
        leader=Leader("pysedna-manager-6c9f7_1_3fa9b2c1", ago(70 * HOUR)),
        jobs=tuple(jobs),
        nodes=tuple(nodes),
        events=tuple(events),
        controllers=tuple(loads),
        manager=ThisManager("pysedna-manager-6c9f7_1_3fa9b2c1", "0.1.0"),
    )


def _trouble(jobs: list[Job], nodes: list[Node], ago: Callable[[float], str]) -> None:
    missing = Condition("Pending", "True", ago(720), "ModelNotFound", 'Model "bubble-net-v3" not found')
    for number in range(0, len(jobs), max(9, len(jobs) // 3)):
        jobs[number] = replace(
            jobs[number], state="starting", since=ago(720), reason=missing.reason, conditions=(missing,), workers=()
        )
    first, *others = jobs[1].workers
    crash = f"pod {first.pod}: container train keeps exiting with code 137 (OOMKilled)"
    bad = replace(
        first, state="trouble", since=ago(240), restarts=5, reason="CrashLoopBackOff", message=crash, container="train"
    )
    jobs[1] = replace(jobs[1], state="starting", since=ago(240), reason=bad.reason, workers=(bad, *others))
    new = tuple(replace(worker, state="starting", since=ago(3)) for worker in jobs[3].workers)
    jobs[3] = replace(jobs[3], state="starting", since=ago(4), workers=new)
    if len(jobs) < 60:
        return
    gone = next(i for i, node in enumerate(nodes) if node.name == "paint-03")
    message = "Kubelet stopped posting node status."
    nodes[gone] = replace(nodes[gone], ready=False, since=ago(360), message=message, link=Link(False, ago(350), 14))
    failure = Condition(
        "Failed", "True", ago(3 * HOUR), "Evicted", "pod x failed: Evicted, The node was low on memory."
    )
    jobs[6] = replace(jobs[6], state="failed", since=ago(3 * HOUR), conditions=(failure,), workers=())
    dark = jobs[8].workers[1]
    text = f'pod {dark.pod}: container infer is in ImagePullBackOff: Back-off pulling image "registry.local/infer:2.14"'
    pull = replace(
        dark,
        state="trouble",
        since=ago(900),
        reason="ImagePullBackOff",
        message=text,
        image="registry.local/infer:2.14",
    )
    jobs[8] = replace(jobs[8], state="starting", workers=(jobs[8].workers[0], pull, *jobs[8].workers[2:]))


def outage() -> Snapshot:
    """The API server has not responded for four minutes."""
    down = Server(False, rfc3339(time.time() - 250), "connection to 10.0.0.1:6443 refused")
    return replace(plant(10), api=down, leader=Leader("", down.since))


def restarted() -> Snapshot:
    """The same, as a manager sees it that has started since."""
    whole = outage()
    return replace(whole, api=replace(whole.api, synced=False), jobs=(), nodes=(), events=())


def hostile() -> Snapshot:
    """Each text from the cluster tries to do something to the page."""
    whole, jobs = plant(10), []
    for number, job in enumerate(whole.jobs):
        bad = HOSTILE[number]
        workers = tuple(
            replace(
                worker,
                role=f"{bad}{i}",
                pod=bad,
                node=HOSTILE[-i],
                state="trouble",
                reason=bad,
                message=bad,
                container=bad,
            )
            for i, worker in enumerate(job.workers)
        )
        conditions = tuple(replace(condition, type=bad, reason=bad, message=bad) for condition in job.conditions)
        kind = bad if number > 5 else job.kind
        jobs.append(
            replace(job, kind=kind, name=bad, namespace=HOSTILE[-number], workers=workers, conditions=conditions)
        )
    return replace(
        whole,
        cluster=HOSTILE[0],
        leader=replace(whole.leader, name=HOSTILE[1]),
        jobs=tuple(jobs),
        nodes=tuple(replace(node, name=bad, message=bad) for node, bad in zip(whole.nodes, HOSTILE, strict=True)),
        events=tuple(Event(whole.api.since, bad, bad, jobs[0].id, bad) for bad in HOSTILE),
        controllers=tuple(ControllerLoad(bad, queue=1, retries=1, last_error=bad, history=(1,)) for bad in HOSTILE),
    )


SCENES = {"outage": outage, "restarted": restarted, "hostile": hostile, "calm": lambda: plant(10, calm=True)}


def serve(snapshot: Callable[[], Snapshot]) -> HealthServer:
    """A server with the page of this snapshot, on a free port."""
    page = StatusPage(snapshot)
    pages = {"/": page.page, "/api/state": page.state}
    server = HealthServer("127.0.0.1:0", {}, CollectorRegistry(), pages)
    server.start()
    return server


if __name__ == "__main__":
    what = sys.argv[1] if len(sys.argv) > 1 else "10"
    shown = SCENES[what]() if what in SCENES else plant(int(what))
    print(f"http://{serve(lambda: shown).address}/", flush=True)
    time.sleep(1e6)
