"""`pysedna qrm`: runs the node agent that makes the kernel's OOM killer respect the priorities of pods.

`pysedna qrm explain` shows the order in which pods would be killed, and `pysedna qrm --demo` runs a demonstration.
"""

import socket
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from pysedna.cli.common import (
    Failure,
    connect,
    connection_options,
    http_option,
    interrupt_on_sigterm,
    log_level_option,
    one_line_errors,
    require_linux,
    set_up_logging,
)
from pysedna.cli.config_file import config_option
from pysedna.cli.manager_options import SUBDOMAIN
from pysedna.cli.qrm.ceilings import ceiling_option

if TYPE_CHECKING:
    from informers import ObjectKey
    from qrm.ceilings import Ceilings


def _pod_options[F: Callable[..., object]](command: F) -> F:
    """Add the options that say where the pods come from."""
    for option in (
        click.option(
            "--pods",
            "pods_file",
            type=click.Path(exists=True, dir_okay=False),
            help="Read the pods from this file instead of the API server: the output of kubectl get pods -o json.",
        ),
        click.option(
            "--node-name",
            envvar="NODE_NAME",
            metavar="NAME",
            show_default="$NODE_NAME or the host name",
            help="Name of this node.",
        ),
    ):
        command = option(command)
    return connection_options(command)


def _bytes(context: click.Context, option: click.Parameter, value: str | None) -> int | None:
    """Convert an option that takes a quantity of memory."""
    from informers.objects import parse_quantity

    try:
        size = None if value is None else parse_quantity(value)
    except ValueError as error:
        raise click.BadParameter(str(error)) from error
    if size is not None and size < 1 << 20:
        raise click.BadParameter(f"expected at least 1Mi, got {value!r}")
    return size


def _daemon_set(context: click.Context, option: click.Parameter, value: str | None) -> ObjectKey | None:
    """Convert an option that names a DaemonSet."""
    from informers import ObjectKey

    if value is None:
        return None
    namespace, _, name = value.partition("/")
    if not (SUBDOMAIN.fullmatch(namespace) and SUBDOMAIN.fullmatch(name)):
        raise click.BadParameter(f"expected a namespace and a name, such as kube-system/pysedna-qrm, got {value!r}")
    return ObjectKey(namespace, name)


_map_path_option = click.option(
    "--oom-priority-pinned-bpf-map-path",
    "map_path",
    envvar="QRM_MAP_PATH",
    default="/sys/fs/bpf/oom_priority",
    metavar="PATH",
    show_default="$QRM_MAP_PATH or /sys/fs/bpf/oom_priority",
    help="Where the BPF map of the priorities is pinned.",
)
_evict_below_option = click.option(
    "--evict-below",
    envvar="QRM_EVICT_BELOW",
    metavar="QUANTITY",
    callback=_bytes,
    show_default="$QRM_EVICT_BELOW, or never",
    help="The agent evicts the least important pod when less memory is available, such as 250Mi. Choose more than the "
    "kubelet's threshold. The component deploy/qrm/eviction sets this, and grants the right to evict.",
)


@click.group("qrm", invoke_without_command=True, short_help="Have the kernel kill the least important pods first.")
@config_option
@click.option(
    "--demo",
    is_flag=True,
    is_eager=True,
    help="Show in 20 seconds what a priority changes and what the pinned BPF map contains, and exit. Needs root.",
)
@_pod_options
@ceiling_option
@click.option(
    "--enable-oom-priority",
    type=bool,
    is_flag=False,
    flag_value=True,
    default=True,
    help="Whether to apply priorities. With false, kills and invalid annotations are only reported.",
)
@click.option(
    "--backend",
    type=click.Choice(("map", "oom-score-adj", "both")),
    show_default="map if the kernel has a hook for it, otherwise oom-score-adj",
    help="How to make the kernel follow the priorities.",
)
@_map_path_option
@click.option(
    "--daemonset",
    "daemon_set",
    metavar="NAMESPACE/NAME",
    callback=_daemon_set,
    help="The DaemonSet that runs this agent. After SIGTERM, the kernel keeps following the BPF map unless this "
    "DaemonSet has been deleted.",
)
@_evict_below_option
@click.option(
    "--qrm-socket-dirs",
    "plugin_dir",
    metavar="DIRECTORY",
    help="Serve Katalyst's memory plugin in this directory. Default: no memory plugin.",
)
@click.option(
    "--qrm-state-dir",
    "state_dir",
    default="/var/lib/katalyst/qrm_advisor",
    metavar="DIRECTORY",
    help="Where the memory plugin keeps its state.",
)
@http_option("127.0.0.1:8080")
@log_level_option
@click.pass_context
def command(click_context: click.Context, /, demo: bool, node_name: str | None, log_level: str, **values: Any) -> None:
    """Have the kernel kill the least important pods first.

    Run this agent on each node. It runs until SIGTERM or Ctrl-C. An annotation gives a pod its priority: see
    docs/qrm/oom-priority.md.
    """
    require_linux("pysedna qrm")
    if (subcommand := click_context.invoked_subcommand) is not None:
        _reject_options_before(subcommand, click_context)
        return
    if demo:
        click_context.exit(_run_demo())

    from pysedna.cli.qrm.run import AgentOptions, run

    options = AgentOptions(node_name=node_name or _host_name(), **values)
    set_up_logging(log_level)
    run(options)


def _reject_options_before(subcommand: str, context: click.Context) -> None:
    """Raise UsageError if an option is given before the name of the subcommand, where it would have no effect."""
    for option in context.command.params:
        source = context.get_parameter_source(str(option.name))
        if source in (ParameterSource.COMMANDLINE, ParameterSource.DEFAULT_MAP):
            raise click.UsageError(f"{option.opts[0]} has no effect before `{subcommand}`; give it after that word")


@command.command("explain")
@_pod_options
@ceiling_option
@click.option(
    "--memory",
    type=click.IntRange(min=1),
    metavar="GIB",
    show_default="that of this machine",
    help="With --pods: the memory of the node on which the pods run.",
)
@click.option(
    "--backend",
    type=click.Choice(("map", "oom-score-adj")),
    show_default="the backend in use on this machine",
    help="The backend whose order is shown.",
)
@_map_path_option
@_evict_below_option
def explain(
    kubeconfig: str | None,
    context: str | None,
    node_name: str | None,
    pods_file: str | None,
    ceilings: Ceilings,
    memory: int | None,
    backend: str | None,
    map_path: str,
    evict_below: int | None,
) -> None:
    """Show which pods would be killed or evicted first.

    Prints the order in which the kernel would kill the pods of this node right now, and the order in which the kubelet
    would evict them. With --pods, a pod that does not run on this machine is assumed to use its requested memory.
    """
    from informers.kinds import POD
    from qrm.cgroups import CgroupFinder
    from qrm.eviction.explain import explain_evictions
    from qrm.eviction.memory import MemoryMeter
    from qrm.node import MAP, SCORE_ADJ, cgroup_hierarchies, follows_map
    from qrm.oom.explain import estimate_containers
    from qrm.oom.explain import explain as explanation
    from qrm.oom.running import machine_memory, measure_memory, running_containers
    from qrm.pod_info import PodInfo
    from qrm.pod_sources import FilePods
    from qrm.pods import Pod

    node = node_name or _host_name()
    with one_line_errors():
        pods: Sequence[Mapping[str, Any]]
        if pods_file:
            pods = FilePods(pods_file).objects()
        else:
            with connect(kubeconfig, context) as client:
                pods = client.resource(POD).list(field_selector=f"spec.nodeName={node}").items
                if not pods:
                    raise Failure(f"there are no pods on node {node}; choose another one with --node-name")
        known = [Pod.from_object(pod, ceilings) for pod in pods]
        found = running_containers(known, CgroupFinder(cgroup_hierarchies().memory))
        if not found and not pods_file and any(pod.containers for pod in known):
            raise Failure(f"the pods of node {node} do not run on this machine; run this on the node, or use --pods")
        total = memory << 30 if memory else machine_memory()
        here = {container.uid for container in found}
        containers = [measure_memory(container) for container in found]
        if pods_file:
            elsewhere = [pod for pod in pods if pod["metadata"]["uid"] not in here and not _has_ended(pod)]
            containers += [container for pod in elsewhere for container in estimate_containers(pod, total, ceilings)]
        in_use = backend or (MAP if follows_map(map_path) else SCORE_ADJ)
        click.echo(explanation(containers, total, uses_map=in_use == MAP))
        click.echo(f"The list shows the order of the backend {in_use}.")
        if backend is None and in_use == SCORE_ADJ:
            click.echo("No program that reads the map was found. Without one, the backend map has no effect.")
        shown = {container.uid for container in containers}
        infos = [PodInfo.from_object(obj, pod) for obj, pod in zip(pods, known, strict=True) if pod.uid in shown]
        measured = MemoryMeter(cgroup_hierarchies().memory).pods([info.estimated() for info in infos])
        click.echo(f"\n{explain_evictions(measured, evict_below=evict_below)}")
        if problems := [f"  {pod}: {pod.problem}; using {pod.priority}" for pod in known if pod.problem]:
            click.echo("\n".join(["", "These pods do not get the priority that they ask for:", *problems]))


def _has_ended(pod: Mapping[str, Any]) -> bool:
    """Return whether all containers of a pod have exited for good."""
    return (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")


def _host_name() -> str:
    """Return the name that the kubelet gives to its node by default."""
    return socket.gethostname().strip().lower()


def _run_demo() -> int:
    from informers.support import needs_extra

    with needs_extra("demo", "the demo"):
        from rich.console import Console

        from qrm.demo import run
    interrupt_on_sigterm()
    return run(Console())
