"""The controllers of the embedded cluster: garbage collection, namespaces, Deployments, Jobs and simulated nodes.

They are ordinary controllers, built on `informers`, `workqueue` and `pysedna.controller`, and talk to the API server
over HTTP. The simulated nodes work with any API server.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pysedna.controller import Manager
from pysedna.localcluster.controllers.deployments import setup_deployments
from pysedna.localcluster.controllers.garbage_collector import setup_garbage_collector
from pysedna.localcluster.controllers.jobs import setup_jobs
from pysedna.localcluster.controllers.namespaces import setup_namespaces
from pysedna.localcluster.controllers.replicasets import setup_replica_sets
from pysedna.localcluster.nodes.membership import setup_membership
from pysedna.localcluster.nodes.node_options import NodeOptions
from pysedna.localcluster.nodes.simulated_nodes import setup_nodes, setup_simulation, simulated_node

if TYPE_CHECKING:
    from pysedna.localcluster.processes.nodes import ProcessNodes

__all__ = [
    "NodeOptions",
    "setup_cluster_nodes",
    "setup_controllers",
    "setup_deployments",
    "setup_garbage_collector",
    "setup_jobs",
    "setup_namespaces",
    "setup_nodes",
    "setup_replica_sets",
]


def setup_controllers(
    manager: Manager,
    *,
    nodes: Sequence[str],
    node_options: NodeOptions | None = None,
    process_nodes: ProcessNodes | None = None,
) -> None:
    """Add all controllers of the embedded cluster to a manager. `nodes`: the names of the simulated nodes."""
    setup_garbage_collector(manager)
    setup_namespaces(manager)
    setup_replica_sets(manager)
    setup_deployments(manager)
    options = node_options if node_options is not None else NodeOptions()
    setup_jobs(manager, backoff=options.backoff_base)
    setup_cluster_nodes(manager, nodes=nodes, node_options=options, process_nodes=process_nodes)


def setup_cluster_nodes(
    manager: Manager, *, nodes: Sequence[str], node_options: NodeOptions | None, process_nodes: ProcessNodes | None
) -> None:
    """Add the simulated `nodes`, the process nodes and their common scheduler to a manager."""
    options = node_options if node_options is not None else NodeOptions()
    members = [simulated_node(name) for name in nodes]
    if process_nodes is not None:
        members += process_nodes.members
        process_nodes.setup(manager)
    if nodes:
        setup_simulation(manager, nodes, options)
    if members:
        setup_membership(manager, members, heartbeat_seconds=options.heartbeat_seconds)
