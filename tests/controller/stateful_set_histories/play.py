"""Plays one history, or many side by side on one cluster.

A slow machine must not make a history wrong. So nothing has to happen by a certain time: a round waits until the state
is right and nobody is at work, and only a wrong one uses up its patience.
"""

import random
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial

from informers import Client, NotFoundError
from informers.kinds import POD
from pysedna.testing import LocalCluster
from tests.controller.histories.runs import Ending, play_in_processes
from tests.controller.stateful_set_histories import judge
from tests.controller.stateful_set_histories.cluster import SlowController
from tests.controller.stateful_set_histories.operator import Operator
from tests.controller.stateful_set_histories.scenario import draw
from tests.controller.stateful_set_histories.user import User
from tests.controller.stateful_set_histories.witness import Witness
from tests.controller.stateful_set_histories.world import State, World
from tests.support.waiting import TIMEOUT

_ROUNDS = 4
_PAUSES = (0, 0.1, 0.3, 0.6, 1.2)  # seconds after an action
_POLL = 0.25  # seconds between two looks at the state
_NUDGE = 5.0  # seconds without convergence after which the StatefulSet controller is woken


class _NotConvergedError(Exception):
    """Ends a history whose problems have been reported."""


class History:
    """:param patience: seconds to wait for each of the states that must come about"""

    def __init__(self, world: World, patience: float) -> None:
        self._world, self._scenario, self._patience = world, world.scenario, patience
        self._operator, self._controller = Operator(world), SlowController(world)
        self._user = User(world, self._operator)
        self._dice = random.Random(f"rounds {world.scenario.seed}")

    def play(self) -> Ending:
        world = self._world
        with world.recording(), ExitStack() as stack, suppress(_NotConvergedError):
            world.create_namespaces()
            stack.callback(lambda: world.sweep(world.namespace))
            self._witness = stack.enter_context(closing(Witness(world, self._user)))
            if self._scenario.has_slow_controller:
                stack.enter_context(self._controller.installed())
            stack.callback(self._operator.stop)
            self._operator.start()
            self._play()
        world.counts.update({f"wrong: {problem.partition(':')[0]}" for problem in world.problems})
        return Ending(self._scenario.seed, self._scenario, world.problems, world.lines, world.counts)

    def _play(self) -> None:
        user, dice = self._user, self._dice
        rounds: list[list[Callable[[], None]]] = [[user.act] * dice.choice((1, 2, 2, 3)) for _ in range(_ROUNDS)]
        if self._scenario.replaces and dice.random() < 0.5:
            dice.choice(rounds)[1:] = [user.replace_again] * 2
        if self._scenario.restores:
            dice.choice(rounds)[0] = user.restore
        user.create()
        self._converge()
        for actions in rounds:
            self._act_under_faults(actions)
            is_waiting = self._converge()
        if is_waiting:
            self._act_under_faults([user.lift_partition])
            self._converge()
        self._act_under_faults([*[user.act] * dice.choice((0, 1)), user.delete_database])
        self._wait_until_right(judge.remains)

    def _act_under_faults(self, actions: Sequence[Callable[[], None]]) -> None:
        self._controller.is_slow = True
        for action in actions:
            if self._scenario.has_kills and self._dice.random() < 0.5:
                self._operator.kill_after(self._dice.randint(1, 8))
            action()
            time.sleep(self._dice.choice(_PAUSES))
            self._operator.restart_if_killed()
        time.sleep(self._dice.choice(_PAUSES))
        self._controller.is_slow = False
        self._operator.kill_after(None)
        self._world.log("faults", "stop")

    def _converge(self) -> bool:
        """End a round. Return whether a replacement waits for a partition."""
        world, user = self._world, self._user
        differences = partial(judge.differences, world, user.spec)
        state = self._wait_until_right(differences)
        # Only now, or the autoscaler could hide that the operator has made the StatefulSet too small.
        while user.repeat_lost_writes(state):
            state = self._wait_until_right(differences)
        for problem in judge.lost_fields(user, state):
            world.report(f"{problem} after {user.describe_round()}")
        if world.problems:  # the user's record of the StatefulSet may be wrong by now
            raise _NotConvergedError
        is_waiting = judge.is_waiting(world, user.spec, state)
        world.log("judge", f"the round has converged{', and a replacement waits' * is_waiting}\n")
        world.counts.update({"rounds": 1, "waits for a partition": is_waiting})
        user.begin_round(state, is_waiting=is_waiting)
        return is_waiting

    def _wait_until_right(self, differences: Callable[[State], Iterable[str]]) -> State:
        """Return the state once it has no differences, has stopped changing, and has reached the witness."""
        deadline, nudge_at = time.monotonic() + self._patience, time.monotonic() + _NUDGE
        while time.monotonic() < deadline:
            self._operator.restart_if_killed()
            state = self._witness.state()
            is_right = not any(differences(state)) and self._is_quiet()
            time.sleep(_POLL)
            if is_right and self._is_quiet() and _versions(self._world.read()) == _versions(state):
                return state
            self._user.follow_advice(state)
            if not is_right and time.monotonic() > nudge_at:
                self._nudge_controller(state)
                nudge_at = time.monotonic() + _NUDGE
        state = self._world.read()
        found = "; ".join(differences(state)) or "the state is right, but it keeps changing or the operator is busy"
        self._world.report(f"not converged: {found}, after {self._user.describe_round()}")
        for obj in state.objects():
            self._world.log("judge", f"sees {obj.to_dict()}")
        raise _NotConvergedError

    def _is_quiet(self) -> bool:
        return self._operator.is_idle() and not self._controller.delayed

    def _nudge_controller(self, state: State) -> None:
        """Wake the StatefulSet controller, but not the operator, by annotating a pod.

        That controller does not watch claims. If it waits for an old claim to be deleted, it misses the deletion.
        """
        for pod in state.pods[:1]:
            with suppress(NotFoundError):
                patch = {"metadata": {"annotations": {"example.com/nudged": str(time.monotonic())}}}
                self._world.client.resource(POD).patch(pod.key, patch)


def _versions(state: State) -> set[tuple[str, str]]:
    return {(obj.uid, obj.resource_version) for obj in state.objects()}


def play_seeds(
    cluster: LocalCluster, seeds: Sequence[int], *, side_by_side: int, patience: float = TIMEOUT
) -> Iterator[Ending]:
    """Yield the endings as they come."""
    return play_in_processes(partial(_play_seed, cluster.kubeconfig, patience), seeds, min(side_by_side, len(seeds)))


def _play_seed(kubeconfig: str, patience: float, seed: int) -> Ending:
    with Client.from_kubeconfig(kubeconfig) as client:
        return History(World(draw(seed), client, kubeconfig), patience).play()
