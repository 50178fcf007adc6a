"""`run_demo`: sets up a local cluster and the managers, runs the steps, and cleans up."""

import contextlib
import logging
import secrets
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from rich.console import Console

from informers import Client, InformersError
from informers.kinds import POD
from informers.support import call_on_thread
from pysedna.printable import TextFormatter
from pysedna.sedna.api.crds import crds
from pysedna.sedna.demo import learning, rollout
from pysedna.sedna.demo.edge_node import EdgeNode
from pysedna.sedna.demo.errors import StepFailed
from pysedna.sedna.demo.objects import API_VERSION, IMAGE
from pysedna.sedna.demo.recorder import Recorder
from pysedna.sedna.demo.replicas import NAMES, Replicas
from pysedna.sedna.demo.story import STEPS, Step, Story
from pysedna.sedna.demo.view import Outcome, View, make_view, print_table
from pysedna.testing.control_plane.ports import free_ports

WATCHED = (
    POD,
    ("v1", "Service"),
    ("apps/v1", "Deployment"),
    ("apps/v1", "ReplicaSet"),
    (API_VERSION, "Dataset"),
    (API_VERSION, "FeatureExtractionService"),
    (API_VERSION, "FederatedLearningJob"),
    (API_VERSION, "JointInferenceService"),
    (API_VERSION, "Model"),
)
NODES = ("cloud", "edge-1", "edge-2", "edge-3")
ALL_STEPS = (*learning.STEPS, *STEPS, *rollout.STEPS)
LOG_LINES = 15


@dataclass(frozen=True)
class DemoOptions:
    """The options of `pysedna demo`. `step_timeout` is the maximum number of seconds for each wait."""

    step_timeout: float = 120.0
    control_plane: Literal["embedded", "real"] = "embedded"


def run_demo(options: DemoOptions, console: Console, *, steps: Sequence[Step] = ALL_STEPS) -> int:
    """Run `steps`, and print a table of the results.

    Returns the exit code: 0 if all steps passed, otherwise 1.
    Call this function in the main thread. On Ctrl-C, it cleans up and raises KeyboardInterrupt.
    """
    began = time.monotonic()
    outcomes: list[Outcome] = []
    view = make_view(console, lambda: time.monotonic() - began, [step.title for step in steps])
    with (
        tempfile.TemporaryDirectory(prefix="pysedna-demo-") as directory,
        _logs_to(Path(directory) / "cluster.log"),
    ):
        try:
            with view, contextlib.ExitStack() as stack:
                story, replicas = _set_up(options, stack, view, Path(directory))
                outcomes = _interruptibly(lambda: _play(story, replicas, steps, view), story.give_up)
        except (StepFailed, InformersError) as error:
            failed = f"Could not set up or clean up the demo: {error}"
            console.print(failed, style="red", markup=False, highlight=False, soft_wrap=True)
            return 1
        finally:
            if outcomes:
                print_table(console, outcomes)
        if len(outcomes) == len(steps) and all(outcome.passed for outcome in outcomes):
            console.print(f"All {len(steps)} steps passed in {time.monotonic() - began:.1f} s.", highlight=False)
            return 0
        failed = f"Step {outcomes[-1].number} failed: {outcomes[-1].text}"
        console.print(failed, style="red", markup=False, highlight=False, soft_wrap=True)
        for log in sorted(Path(directory).glob("*.log")):
            console.print(f"Last lines of {log.stem}:", style="bold")
            lines = log.read_text(errors="replace").splitlines()[-LOG_LINES:]
            console.print("\n".join(lines), markup=False, highlight=False, soft_wrap=True)
        return 1


def _interruptibly[T](play: Callable[[], T], give_up: Callable[[], None]) -> T:
    """Run `play` on its own thread. On KeyboardInterrupt, call `give_up`, wait for `play` to end, and re-raise.

    A KeyboardInterrupt can occur anywhere in the main thread, even between acquiring a lock and entering the block that
    releases it. If that happened inside the Kubernetes client, the client's lock would never be released. So the main
    thread only waits here and holds no locks.
    """
    ended: list[object] = []

    def wait() -> None:
        # Poll, because the kernel can deliver SIGINT to another thread, which would not wake a blocked main thread.
        while not ended:
            time.sleep(0.05)

    story = call_on_thread(play, "demo-story")
    story.add_done_callback(ended.append)
    try:
        wait()
    except KeyboardInterrupt:
        give_up()
        wait()
        raise
    return story.result()


def _play(story: Story, replicas: Replicas, steps: Sequence[Step], view: View) -> list[Outcome]:
    outcomes: list[Outcome] = []
    for number, step in enumerate(steps, start=1):
        replicas.revive()
        view.begin_step(number, step.title)
        began = story.recorder.seconds()
        try:
            text, passed = step.play(story), True
        except (StepFailed, InformersError) as error:
            text, passed = str(error), False
        outcome = Outcome(number, step.title, text, story.recorder.seconds() - began, passed)
        outcomes.append(outcome)
        view.end_step(outcome)
        if not passed:
            break
    return outcomes


def _set_up(options: DemoOptions, stack: contextlib.ExitStack, view: View, directory: Path) -> tuple[Story, Replicas]:
    client, kubeconfig = _local_cluster(options, stack, directory / "cluster")
    view.note(f"cluster: {client.server}")
    namespace = f"pysedna-demo-{secrets.token_hex(3)}"
    client.resource("v1", "Namespace").create({"metadata": {"name": namespace}})

    recorder = Recorder(client, WATCHED, namespace)
    stack.callback(recorder.stop)
    recorder.start()
    view.show_pods(lambda: recorder.query(lambda seen: seen.live("Pod")))
    address = f"127.0.0.1:{free_ports(1)[0]}"
    replicas = Replicas(client, kubeconfig, namespace, directory, edge=address)
    stack.callback(replicas.stop)
    replicas.start()
    edge = EdgeNode(address, options.step_timeout)
    stack.callback(edge.stop)
    view.note(f"managers: {', '.join(NAMES)}; namespace: {namespace}")
    sites = learning.prepare(directory / "cluster")
    story = Story(client, namespace, NODES, recorder, replicas, edge, options.step_timeout, view.note, sites)
    return story, replicas


def _local_cluster(options: DemoOptions, stack: contextlib.ExitStack, directory: Path) -> tuple[Client, Path]:
    from pysedna.testing.cluster import LocalCluster, ProcessOptions

    images = {**learning.IMAGES, **rollout.IMAGES, IMAGE: ["sleep", "infinity"]}
    process_options = ProcessOptions(images=images, directory=directory, allow_root=True)
    nodes = (*NODES, *rollout.SITES)
    cluster = LocalCluster(
        control_plane=options.control_plane, nodes=nodes, processes=True, process_options=process_options
    )
    stack.enter_context(cluster)
    cluster.install_crds(crds())
    return cluster.client, Path(cluster.kubeconfig)


@contextlib.contextmanager
def _logs_to(path: Path) -> Iterator[None]:
    # Log messages of the embedded cluster must not disturb the live view.
    handler = logging.FileHandler(path, encoding="utf-8")
    handler.setFormatter(TextFormatter("%(asctime)s %(levelname)-7s %(name)s: %(message)s"))
    root = logging.getLogger()
    root.addHandler(handler)
    try:
        yield
    finally:
        root.removeHandler(handler)
        handler.close()
