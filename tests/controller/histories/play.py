"""Plays one history, or many side by side on one control plane.

A slow machine must not make a history wrong. So nothing has to happen by a certain time: a history waits until the
state is right and the operator is idle, and only a wrong one uses up its patience.
"""

import random
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing
from functools import partial

from informers import Client, ObjectKey
from pysedna import crd
from pysedna.testing import ControlPlane
from tests.controller.histories.apps import Operator, custom_kinds
from tests.controller.histories.faults import Network
from tests.controller.histories.judge import Judge
from tests.controller.histories.memory import holders
from tests.controller.histories.replicas import DEPLOYMENTS
from tests.controller.histories.runs import Ending, play_in_processes, worker_number
from tests.controller.histories.scenario import draw
from tests.controller.histories.user import User
from tests.controller.histories.witness import Witness
from tests.controller.histories.world import World
from tests.support.waiting import TIMEOUT

CONTROLLERS = ("garbage-collector-controller", "ttl-after-finished-controller")
"""What the control plane has to run. The user stands in for the Job controller."""

_STEPS = 50
_MEAN_PAUSE = 0.12  # seconds between two steps
_AWAITING = "LateChildren._awaiting"  # keeps an App for 300 s if the creation of a far child may still land
_OWN_WRITES = "OwnVersions._successors"  # is bounded; keeps the version of a write whose event a relist has skipped


class History:
    """:param patience: seconds to wait for each of the states that must come about"""

    def __init__(self, world: World, kubeconfig: str, patience: float) -> None:
        self._world, self._scenario, self._patience = world, world.scenario, patience
        self._operator, self._network = Operator(world), Network(world)
        self._user = User(world, before_deletion=self._hold_watches)
        self._deployment = DEPLOYMENTS[world.scenario.mode](world, self._operator, self._network, kubeconfig)
        self._dice = random.Random(f"steps {world.scenario.seed}")

    def play(self) -> Ending:
        world, user, network = self._world, self._user, self._network
        kept: set[str] = set()
        with world.recording(), ExitStack() as stack:
            world.discover_kinds()
            world.create_namespaces()
            stack.callback(user.sweep)
            witness = stack.enter_context(closing(Witness(world)))
            stack.callback(self._deployment.close)
            self._play(Judge(world, self._operator, self._deployment, user, witness, kept))
        counts = {"operations": user.operations, "faults": network.faults, "restarts": len(self._deployment.ended)}
        counts |= {"kept": len(kept), "doubts": 1 if kept else 0}
        return Ending(self._scenario.seed, self._scenario, world.problems, world.lines, counts)

    def _play(self, judge: Judge) -> None:
        user, network = self._user, self._network
        if not self._settle():
            return
        self._act_under_faults()
        is_right = self._settle(judge.findings)
        # Now, while there are still Apps that no Secret may be deleted for, and again when they are gone.
        losses = {*judge.witness.lost_data(user, network)}
        if is_right:
            network.is_faulty = self._dice.random() < 0.5
            user.delete_all_apps()
            time.sleep(1)
            network.heal()
            is_right = self._settle(judge.findings)
        for problem in sorted(
            {*losses, *judge.witness.lost_data(user, network), *judge.witness.repeated_jobs(network)}
        ):
            self._world.report(problem)
        if is_right:
            user.sweep()
            self._settle(self._memories)

    def _act_under_faults(self) -> None:
        self._network.is_faulty = True
        for _ in range(_STEPS):
            self._network.release_due_watches()
            if self._dice.random() < 0.06:
                self._hold_watches()
            if self._scenario.disturbs_replicas and self._dice.random() < 0.04:
                self._deployment.disturb()
            self._user.act()
            self._deployment.maintain()
            time.sleep(self._dice.expovariate(1 / _MEAN_PAUSE))
        self._network.heal()

    def _hold_watches(self) -> None:
        for replica in self._deployment.replicas:
            self._network.hold_watches(replica.proxy)

    def _settle(self, findings: Callable[[], list[str]] = list) -> bool:
        """Wait until there are no findings and the operator has converged. Report them if that does not happen."""
        correction = 2 ** max(self._user.ready_overwrites.values(), default=0)  # Ready is corrected after 1, 2, 4 ... s
        deadline, pause = time.monotonic() + self._patience + correction, 0.3
        while time.monotonic() < deadline:
            self._deployment.maintain()
            self._user.complete_all_jobs()
            before = self._deployment.activity()
            time.sleep(pause)
            if before is not None and not findings() and self._deployment.activity() == before:
                self._world.log("judge", "all is right")
                return True
            pause = min(pause * 1.2, 3.0)
        for problem in findings() or ["never at rest: the state is right, but the operator is busy or has no leader"]:
            self._world.report(problem)
        for obj in (*self._world.apps.iterate(namespace=self._world.near), *self._world.list(*self._world.child_kinds)):
            self._world.log("judge", f"sees {obj.to_dict()}")
        return False

    def _memories(self) -> list[str]:
        """Return where the replicas hold the key or the uid of an App or the key of a child. All of them are gone."""
        world, uids = self._world, self._user.cascaded | self._user.orphaned
        prefixes = (f"{world.near}/", f"{world.far}/")

        def is_trace(value: object) -> bool:
            text = str(value) if isinstance(value, ObjectKey | str) else ""
            return text in uids or (text.startswith(prefixes) and text != f"{world.near}/leader")

        found = {
            holder
            for replica in self._deployment.replicas
            for holder in holders(replica.manager, is_trace)
            if holder != _AWAITING or replica.name not in self._network.unanswered_far
        }
        return [f"remembered: a deleted object in {holder}" for holder in sorted(found - {_OWN_WRITES})]


def play_seeds(
    plane: ControlPlane, seeds: Sequence[int], *, side_by_side: int, patience: float = TIMEOUT
) -> Iterator[Ending]:
    """Yield the endings as they come. Each worker process has its own API group."""
    workers = min(side_by_side, len(seeds))
    plane.install_crds([crd(kind) for number in range(workers) for kind in custom_kinds(_group(number))])
    plane.restart_controllers()  # the garbage collector would take up to 30 s to notice the kinds
    return play_in_processes(partial(_play_seed, plane.kubeconfig, patience), seeds, workers)


def _group(worker: int) -> str:
    return f"worker{worker}.example.com"


def _play_seed(kubeconfig: str, patience: float, seed: int) -> Ending:
    with Client.from_kubeconfig(kubeconfig) as client:
        return History(World(draw(seed), client, _group(worker_number())), kubeconfig, patience).play()
