"""Installs ``deploy/qrm`` as docs/qrm/oom-priority.md says."""

from qrm.eviction.policy import MAX_EVICTIONS
from tests.e2e.disk import ROOT
from tests.e2e.hogs import NAMESPACE
from tests.e2e.node import Node

KUSTOMIZATION = "deploy/qrm/kustomization.yaml"


def configure(node: Node, *components: str, ceiling: int = 199) -> None:
    """Uncomment these components and no others, and raise the ceiling of the namespace of the hogs."""
    text = (ROOT / KUSTOMIZATION).read_text().replace("ceilings=", f"ceilings={NAMESPACE}={ceiling} ")
    for component in components:
        text = text.replace(f"# - {component} ", f"- {component} ")
    (node.folder / KUSTOMIZATION).write_text(text)


def install_agent(node: Node, *components: str, ceiling: int = 199) -> None:
    """Install or update the agent, and wait until it is ready."""
    configure(node, *components, ceiling=ceiling)
    node.host("kubectl apply -k deploy/qrm")
    node.wait_for_rollout("--namespace kube-system daemonset/pysedna-qrm")


def remove_agent(node: Node) -> None:
    """Delete the DaemonSet if it exists, and wait until the agent has exited."""
    node.host("kubectl delete --namespace kube-system daemonset/pysedna-qrm --ignore-not-found --cascade=foreground")


def allow_evictions(node: Node, count: int) -> None:
    """Restart the agent if the evictions of earlier tests leave fewer than `count` within its rate limit."""
    events = "events --field-selector source=pysedna-qrm,reason=Evicted"
    if len(node.host(f"kubectl get {events} --output name").split()) + count > MAX_EVICTIONS:
        node.host(f"kubectl delete {events}; kubectl rollout restart --namespace kube-system daemonset/pysedna-qrm")
        node.wait_for_rollout("--namespace kube-system daemonset/pysedna-qrm")
