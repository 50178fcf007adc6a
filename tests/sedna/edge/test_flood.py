"""Many nodes that are cut off all the time: what they should have reaches them within seconds, in little memory."""

import asyncio
import random
import threading
import time
from pathlib import Path

import pytest

from informers import Object
from pysedna.sedna.edge import Key
from pysedna.sedna.edge.objects import edge_object
from pysedna.sedna.testing.local_controller import LocalController
from tests.sedna.edge.running_edge import StartEdge

NODES, JOBS = 200, 1000


def job(number: int, version: int) -> Object:
    metadata = {"name": f"job-{number}", "namespace": "default", "uid": str(number)}
    return Object.from_dict(
        {
            "apiVersion": "sedna.io/v1alpha1",
            "kind": "FederatedLearningJob",
            "metadata": metadata,
            "spec": {"version": version},
        }
    )


@pytest.mark.slow
@pytest.mark.own_process
@pytest.mark.timeout(600)
@pytest.mark.parametrize("disconnects", [50, pytest.param(300, marks=pytest.mark.soak)])
def test_200_nodes_with_1000_jobs_converge_after_changes_and_disconnects(
    start_edge: StartEdge, disconnects: int
) -> None:
    edge, dice = start_edge(), random.Random(0)
    nodes = [LocalController(edge.url, f"edge-{number}") for number in range(NODES)]
    wanted: dict[int, tuple[str, int]] = {}

    def change(number: int) -> None:
        """Claim a job for another node or with another spec, or for no node."""
        key = Key("federatedlearningjob", "default", f"job-{number}")
        if number in wanted and dice.random() < 0.3:
            del wanted[number]
            edge.claims.claim(key, {})
            return
        wanted[number] = (dice.choice(nodes).node, dice.randrange(1000))
        node, version = wanted[number]
        edge.claims.claim(key, {node: [edge_object(job(number, version))]})

    def right() -> bool:
        found = {
            int(key.name.removeprefix("job-")): (node.node, obj["spec"]["version"])
            for node in nodes
            for key, obj in node.state.objects.items()
        }
        return found == wanted and sum(len(node.state.database) for node in nodes) == len(wanted)

    async def play() -> float:
        running = [asyncio.create_task(node.run()) for node in nodes]
        for number in range(JOBS):
            change(number)
        for _ in range(disconnects):
            dice.choice(nodes).cut(restart=dice.random() < 0.5)
            for _ in range(5):
                change(dice.randrange(JOBS))
            await asyncio.sleep(0.2)
        end = time.monotonic()
        while not right():
            assert not [task for task in running if task.done()], "a local controller has crashed"
            await asyncio.sleep(0.1)
        for task in running:
            task.cancel()
        await asyncio.gather(*running, return_exceptions=True)
        return time.monotonic() - end

    seconds = asyncio.run(play())
    status = Path("/proc/self/status").read_text()  # unlike ru_maxrss, it leaves out the process that started this one
    memory = int(status.partition("VmHWM:")[2].split()[0]) / 1024
    print(f"right after {seconds:.1f} s, {memory:.0f} MiB with all nodes, {threading.active_count()} threads")
    assert memory < 150, "the manager and 200 simulated nodes"
