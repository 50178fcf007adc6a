"""The controllers of the embedded cluster: garbage collection, namespaces, workloads and simulated nodes.

The controllers are built on `informers`, `workqueue` and `pysedna.controller`, and talk to the API server over HTTP.
The garbage collector and the namespace controller deal with all kinds, so they also read an `ObjectGraph`, which is an
index of the embedded server's store. The simulated nodes work with any API server.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pysedna.controller import Manager
from pysedna.testing.apiserver.garbage.collector import GarbageCollector
from pysedna.testing.apiserver.garbage.object_graph import ObjectGraph
from pysedna.testing.cluster.controllers.namespaces import setup_namespaces
from pysedna.testing.cluster.controllers.workloads import setup_workloads
from pysedna.testing.cluster.nodes.node_keeper import register_nodes
from pysedna.testing.cluster.nodes.simulated_nodes import setup_simulation, simulated_node
from pysedna.testing.node_options import NodeOptions

if TYPE_CHECKING:
    from pysedna.testing.cluster.processes.nodes import ProcessNodes

__all__ = ["NodeOptions", "setup_controllers", "setup_nodes"]


def setup_controllers(manager: Manager, graph: ObjectGraph) -> None:
    """Add the controllers that stand in for kube-controller-manager.

    :param manager: the manager that runs the controllers. Its client must be connected to the embedded API server.
    :param graph: the index of the embedded API server's objects.
    """
    manager.add(GarbageCollector(manager.client, graph))
    setup_namespaces(manager, graph)
    setup_workloads(manager)


def setup_nodes(
    manager: Manager,
    nodes: Sequence[str],
    options: NodeOptions | None = None,
    *,
    process_nodes: ProcessNodes | None = None,
) -> None:
    """Add nodes and their scheduler to a cluster, embedded or real.

    The Node objects are created when the manager starts. They are deleted when the manager stops, unless they existed
    before the start. The scheduler distributes unscheduled pods over the nodes that satisfy the pods' constraints.

    :param manager: the manager that runs the nodes and the scheduler.
    :param nodes: the names of the simulated nodes.
    :param options: how the simulated nodes run their pods, and how often all nodes send a heartbeat.
    :param process_nodes: the nodes that run pods as processes, if any.
    """
    options = options or NodeOptions()
    own_nodes = [simulated_node(name) for name in nodes]
    if process_nodes is not None:
        own_nodes += process_nodes.own_nodes
        process_nodes.setup(manager)
    if nodes:
        setup_simulation(manager, nodes, options)
    if own_nodes:
        register_nodes(manager, own_nodes, heartbeat_seconds=options.heartbeat_seconds)
