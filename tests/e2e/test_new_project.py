"""The project of `pysedna new` runs in a pod, with its own Dockerfile and manifests."""

from tests.e2e.node import Node


def test_a_new_project_reconciles_in_a_pod(node: Node) -> None:
    node.host("pysedna new demo; kubectl apply -k demo/manifests")
    node.wait_for_rollout("--namespace demo-system deployment/demo")
    plan = {
        "apiVersion": "example.com/v1",
        "kind": "BackupPlan",
        "metadata": {"name": "plan"},
        "spec": {"volume": "data"},
    }
    node.apply(plan)
    node.wait("deployment/plan --for create")
    node.wait("backupplan/plan --for condition=Ready=False")  # this cluster has no volumes
    node.host("kubectl delete backupplan/plan; kubectl delete -k demo/manifests")
