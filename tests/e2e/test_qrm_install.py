"""The agent and the webhook, installed as docs/qrm/oom-priority.md says."""

import json
import shlex

from tests.e2e.agent import configure, install_agent
from tests.e2e.hogs import Hog, Hogs
from tests.e2e.node import Node, documented, until

GUIDE = "qrm/oom-priority.md"


def annotation(priority: int) -> str:
    return shlex.quote(f"katalyst.kubewharf.io/memory_enhancement={json.dumps({'oom_priority': priority})}")


def test_explain_shows_the_pods_of_the_node_in_order(node: Node, hogs: Hogs) -> None:
    hogs.start(Hog("web", 50), Hog("report", -80))
    configure(node)
    output = node.host(documented(GUIDE, "exec ds/pysedna-qrm"))
    assert output.index("default/report") < output.index("default/web")


def test_the_agent_survives_sigkill_and_restores_the_values_when_it_is_removed(node: Node, hogs: Hogs) -> None:
    def wait_for(*values: int) -> None:
        until(lambda: hogs.oom_score_adj("guaranteed", "besteffort") == list(values), f"oom_score_adj is {values}")

    install_agent(node)
    hogs.start(Hog("guaranteed", -80, "Guaranteed"), Hog("besteffort", -10, "BestEffort"))
    wait_for(100, -900)
    node.guest("pkill -KILL -x pysedna")
    hogs.set_priority("besteffort", -90)
    wait_for(-997, 1000)
    hogs.set_priority("besteffort", -10)
    wait_for(100, -900)
    node.host("kubectl delete -k deploy/qrm")
    wait_for(-997, 1000)


def test_the_webhook_rejects_an_invalid_priority_also_with_a_new_certificate(node: Node) -> None:
    def create(priority: int) -> str:
        return node.host(
            f"kubectl run try --image none --dry-run=server --annotations {annotation(priority)} 2>&1 || true"
        )

    configure(node, "webhook")
    for _ in ("installation", "new certificate"):
        node.host(documented(GUIDE, "--print-config"))
        node.wait_for_rollout("--namespace kube-system deployment/pysedna-webhook")
        until(lambda: "500 is not allowed" in create(500), "the webhook rejects the pod")
        assert "created" in create(50)
    pods = node.pods("kube-system", "app=pysedna-webhook")
    assert [pod["status"]["containerStatuses"][0]["restartCount"] for pod in pods] == [0, 0]
    node.host("kubectl delete validatingwebhookconfiguration/pysedna-webhook")
    node.host("kubectl delete --namespace kube-system deployment/pysedna-webhook --cascade=foreground")
