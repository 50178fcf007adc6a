"""Puts the node agent of `pysedna qrm` together from its options, and runs it."""

import signal
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import click

from informers import Client, ObjectKey
from informers.metrics import PrometheusEventMetrics
from informers.record import EventBroadcaster
from pysedna.cli.common import connect, one_line_errors, stop_signal
from pysedna.controller.loop.reporting.metrics import CollectorRegistry
from pysedna.controller.manager.health import Check, HealthServer
from qrm.ceilings import Ceilings
from qrm.eviction.manager import EvictionManager
from qrm.eviction.memory import MemoryMeter
from qrm.metrics import AgentMetrics, EvictionMetrics
from qrm.node import Node, NodeConfig, cgroup_hierarchies
from qrm.pod_sources import ApiPods, FilePods, PodSource
from qrm.realtime import RealtimeBudget, enter_realtime, normal_priority
from qrm.uninstall import has_successor


@dataclass(frozen=True, slots=True)
class AgentOptions:
    """The options of `pysedna qrm`. Raises UsageError if they contradict each other."""

    kubeconfig: str | None
    context: str | None
    node_name: str
    pods_file: str | None
    ceilings: Ceilings
    enable_oom_priority: bool
    backend: str | None
    map_path: str
    daemon_set: ObjectKey | None
    evict_below: int | None
    plugin_dir: str | None
    state_dir: str
    http: str

    def __post_init__(self) -> None:
        if self.evict_below and (self.pods_file or not self.enable_oom_priority):
            raise click.UsageError("--evict-below cannot be used with --pods or --enable-oom-priority=false")
        if self.daemon_set and self.pods_file:
            raise click.UsageError("--daemonset needs the API server, and cannot be used with --pods")

    def node_config(self) -> NodeConfig:
        """Return the options that concern the priorities."""
        return NodeConfig(
            enabled=self.enable_oom_priority,
            backend=self.backend or "",
            map_path=self.map_path,
            plugin_dir=Path(self.plugin_dir) if self.plugin_dir else None,
            state_dir=Path(self.state_dir),
            ceilings=self.ceilings,
        )


def run(options: AgentOptions) -> None:
    """Run the agent until SIGTERM or Ctrl-C."""
    config, registry = options.node_config(), CollectorRegistry()
    delays, budget = enter_realtime(), RealtimeBudget()
    checks: dict[str, Check] = {"realtime": lambda: budget.problem() or delays}
    with ExitStack() as stack, one_line_errors():
        wait = stack.enter_context(stop_signal())
        if options.pods_file:
            node = Node(config, FilePods(options.pods_file, options.ceilings), lambda *event: None)
        else:
            client = stack.enter_context(connect(options.kubeconfig, options.context))
            pods, record, checks["evictions"] = _follow_api_server(client, options, registry, stack)
            node = Node(config, pods, record)
        AgentMetrics(registry, node.agent.status)
        if options.http:
            alive: dict[str, Check] = {"sync": node.agent.check_alive}
            _serve_health(options.http, {"healthz": alive, "readyz": {**node.checks(), **checks}}, registry, stack)
        budget.start()
        stack.callback(budget.stop)
        undo = stack.enter_context(ExitStack())  # runs after `node.stop`, when nothing can be pinned any more
        stack.callback(node.stop)
        node.start()
        # Ctrl-C ends a trial, which must leave nothing behind. SIGTERM is usually followed by a restart.
        if wait() is signal.SIGINT or (options.daemon_set and not has_successor(client, options.daemon_set)):
            undo.callback(node.uninstall)


def _follow_api_server(
    client: Client, options: AgentOptions, registry: CollectorRegistry, stack: ExitStack
) -> tuple[PodSource, Callable[..., None], Check]:
    """Start the Events and the evictions. Return the pods, a function that records an Event, and a health check."""
    events = EventBroadcaster(client, host=options.node_name, on_result=PrometheusEventMetrics(registry))
    events.start()
    stack.callback(events.stop, 2.0)
    pods, record = ApiPods(client, options.node_name, options.ceilings), events.recorder("pysedna-qrm").event
    meter = MemoryMeter(cgroup_hierarchies().memory)
    evictions = EvictionManager(client, pods, meter, record, evict_below=options.evict_below)
    EvictionMetrics(registry, evictions.counts)
    evictions.start()
    stack.callback(evictions.stop)
    return pods, record, evictions.check


def _serve_health(
    address: str, pages: Mapping[str, Mapping[str, Check]], registry: CollectorRegistry, stack: ExitStack
) -> None:
    health = HealthServer(address, pages, registry)
    # The agent runs with real-time priority, and new threads inherit that priority. Start the HTTP server with normal
    # priority, so that a flood of requests cannot take CPU time away from the pods.
    with normal_priority():
        health.start()
    stack.callback(health.stop)
    click.echo(f"health checks and metrics on http://{health.address}")
