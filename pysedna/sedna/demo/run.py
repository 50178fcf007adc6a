"""`run_demo`: sets up a cluster and the managers, runs the steps, and cleans up.

By default it starts a local cluster. With a kubeconfig it uses that cluster and creates a namespace and any missing
custom resource definitions there; it removes them at the end, also after a failure or Ctrl-C.
"""

import contextlib
import logging
import secrets
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from queue import SimpleQueue
from typing import Literal, TypeVar, cast

from rich.console import Console

from informers import Client, InformersError, NotFoundError, ObjectKey, Resource
from informers.errors import AlreadyExistsError
from informers.kinds import CRD, POD
from pysedna.sedna.api.crds import crds
from pysedna.sedna.demo import learning
from pysedna.sedna.demo.edge_node import EdgeNode
from pysedna.sedna.demo.errors import DemoError, SetUpFailed, StepFailed
from pysedna.sedna.demo.objects import API_VERSION, IMAGE
from pysedna.sedna.demo.recorder import Recorder
from pysedna.sedna.demo.replicas import NAMES, Replicas
from pysedna.sedna.demo.story import STEPS, Step, Story
from pysedna.sedna.demo.view import Outcome, View, make_view, print_table
from pysedna.testing import ServerStartError
from pysedna.testing.control_plane.install import wait_until_served
from pysedna.testing.control_plane.ports import free_ports

T = TypeVar("T")

WATCHED = (
    POD,
    ("v1", "Service"),
    ("apps/v1", "Deployment"),
    ("apps/v1", "ReplicaSet"),
    (API_VERSION, "Dataset"),
    (API_VERSION, "FederatedLearningJob"),
    (API_VERSION, "JointInferenceService"),
)
NODES = ("cloud", "edge-1", "edge-2", "edge-3")
SET_UP_SECONDS = 20.0
CLEAN_UP_SECONDS = 60.0
LOG_LINES = 15


@dataclass(frozen=True)
class DemoOptions:
    """The options of `pysedna demo`. `kubeconfig` None: a local cluster. `step_timeout`: maximum seconds per wait."""

    kubeconfig: str | None = None
    context: str | None = None
    simulate_nodes: bool = False
    step_timeout: float = 120.0
    control_plane: Literal["embedded", "real"] = "embedded"


def run_demo(options: DemoOptions, console: Console, *, steps: Sequence[Step] | None = None) -> int:
    """Run `steps`, by default all that the cluster allows, and print a table of the results.

    Returns the exit code: 0 if all steps passed, otherwise 1.
    Call it in the main thread: Ctrl-C ends it with KeyboardInterrupt, after cleaning up.
    """
    if steps is None:
        steps = [*learning.STEPS, *STEPS] if options.kubeconfig is None else STEPS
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
        except (DemoError, InformersError) as error:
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


def _interruptibly(play: Callable[[], T], give_up: Callable[[], None]) -> T:
    """Run `play` on its own thread. An interrupt calls `give_up` to end it, and is raised when `play` has ended.

    An interrupt can occur anywhere in the main thread, even between acquiring a lock and the block that releases it,
    and the client's lock would stay locked. So the main thread only waits here, and holds no locks.
    """
    ends: SimpleQueue[tuple[T, None] | tuple[None, BaseException]] = SimpleQueue()

    def run() -> None:
        try:
            ends.put((play(), None))
        except BaseException as error:  # noqa: BLE001 - raised by the main thread
            ends.put((None, error))

    thread = threading.Thread(target=run, name="demo-story")
    thread.start()
    try:
        result, error = ends.get()
    except KeyboardInterrupt:
        give_up()
        ends.get()
        raise
    thread.join()
    if error is not None:
        raise error
    return cast(T, result)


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
    if options.kubeconfig is None:
        client, kubeconfig = _local_cluster(options, stack, directory / "cluster")
    else:
        kubeconfig = Path(options.kubeconfig)
        client = stack.enter_context(Client.from_kubeconfig(options.kubeconfig, options.context))
    view.note(f"cluster: {client.server}")
    pin = options.kubeconfig is None or options.simulate_nodes
    nodes = NODES if pin else _real_nodes(client)
    if options.kubeconfig is not None:
        _install_crds(client, stack)
    namespace = f"pysedna-demo-{secrets.token_hex(3)}"
    if options.simulate_nodes and options.kubeconfig is not None:
        nodes = [f"{namespace}-{name}" for name in NODES]
        _simulate_nodes(client, namespace, nodes, stack)  # they must outlive the namespace, to end its pods
    _make_namespace(client, namespace, stack, view, keep=options.kubeconfig is None)

    recorder = Recorder(client, WATCHED, namespace)
    stack.callback(recorder.stop)
    recorder.start()
    view.show_pods(lambda: recorder.query(lambda seen: seen.live("Pod")))
    address = f"127.0.0.1:{free_ports(1)[0]}"
    replicas = Replicas(client, kubeconfig, namespace, directory, edge=address, context=options.context)
    stack.callback(replicas.stop)
    replicas.start()
    edge = EdgeNode(address, options.step_timeout)
    stack.callback(edge.stop)
    view.note(f"managers: {', '.join(NAMES)}; namespace: {namespace}")
    sites = learning.prepare(directory / "cluster") if options.kubeconfig is None else None
    story = Story(client, namespace, nodes, recorder, replicas, edge, options.step_timeout, pin, view.note, sites)
    return story, replicas


def _local_cluster(options: DemoOptions, stack: contextlib.ExitStack, directory: Path) -> tuple[Client, Path]:
    from pysedna.localcluster import LocalCluster, ProcessOptions

    images = {**learning.IMAGES, IMAGE: ["sleep", "infinity"]}
    process_options = ProcessOptions(images=images, directory=directory, allow_root=True)
    cluster = LocalCluster(
        control_plane=options.control_plane, nodes=NODES, processes=True, process_options=process_options
    )
    stack.enter_context(cluster)
    cluster.install_crds(crds())
    return cluster.client, Path(cluster.kubeconfig)


def _install_crds(client: Client, stack: contextlib.ExitStack) -> None:
    # Keep existing definitions as they are: they may be Sedna's own and in use.
    resource = client.resource(CRD)
    ours: list[ObjectKey] = []

    def wait_until_removed() -> None:
        for key in ours:
            resource.wait_until(key, lambda obj: obj is None, CLEAN_UP_SECONDS)

    stack.callback(wait_until_removed)  # runs after the removals, which are added below
    for definition in crds():
        name = definition["metadata"]["name"]
        try:
            made = resource.create(definition)
        except AlreadyExistsError:
            continue
        except InformersError as error:
            raise SetUpFailed(f"{client.server}: cannot create CustomResourceDefinition {name}: {error}") from error
        ours.append(made.key)
        stack.callback(_remove, resource, made.key, made.uid)
    try:
        wait_until_served(client, crds(), timeout=SET_UP_SECONDS)
    except ServerStartError as error:
        raise SetUpFailed(f"{client.server}: {error}") from error


def _make_namespace(client: Client, name: str, stack: contextlib.ExitStack, view: View, *, keep: bool) -> None:
    resource = client.resource("v1", "Namespace")
    made = resource.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})

    def remove() -> None:
        view.note(f"removing namespace {name}")
        _remove(resource, made.key, made.uid)
        resource.wait_until(made.key, lambda obj: obj is None, CLEAN_UP_SECONDS)

    if not keep:
        stack.callback(remove)


def _remove(resource: Resource, key: ObjectKey, uid: str) -> None:
    with contextlib.suppress(NotFoundError):
        resource.delete(key, uid=uid)


def _simulate_nodes(client: Client, namespace: str, nodes: Sequence[str], stack: contextlib.ExitStack) -> None:
    from pysedna.controller import Manager
    from pysedna.localcluster.controllers import setup_nodes

    manager = Manager(client, name="simulated-nodes", namespaces=[namespace], http=None)
    setup_nodes(manager, nodes=nodes)
    stop = threading.Event()
    thread = threading.Thread(target=manager.run, args=(stop,), name="demo-nodes")
    thread.start()
    stack.callback(thread.join)
    stack.callback(stop.set)


def _real_nodes(client: Client) -> list[str]:
    names = [node.name for node in client.resource("v1", "Node").list().items]
    if not names:
        raise SetUpFailed(f"{client.server} has no nodes to run pods on; use --simulate-nodes")
    return names


@contextlib.contextmanager
def _logs_to(path: Path) -> Iterator[None]:
    # Log messages of the embedded cluster and the simulated nodes must not disturb the live view.
    handler = logging.FileHandler(path, encoding="utf-8")
    handler.setFormatter(logging.Formatter("%(asctime)s %(levelname)-7s %(name)s: %(message)s"))
    root = logging.getLogger()
    root.addHandler(handler)
    try:
        yield
    finally:
        root.removeHandler(handler)
        handler.close()
