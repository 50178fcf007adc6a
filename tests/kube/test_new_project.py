"""The project that `pysedna new` writes, on a real API server, with the permissions that its manifests grant."""

import subprocess
import sys
from pathlib import Path

import pytest

from informers import Object, yaml
from pysedna.testing import ControlPlane

pytestmark = pytest.mark.kube

PYSEDNA = [sys.executable, "-m", "pysedna"]


def test_its_role_allows_all_that_its_controller_does(control_plane: ControlPlane, tmp_path: Path) -> None:
    def is_starting(plan: Object | None) -> bool:
        return plan is not None and "Starting" in str(plan.get("status"))

    def load(manifest: str) -> list[dict[str, object]]:
        return yaml.load_all((tmp_path / "backups/manifests" / manifest).read_text())

    subprocess.run([*PYSEDNA, "new", "backups"], cwd=tmp_path, check=True)
    control_plane.install_crds(load("crd.yaml"))
    rules = [rule for document in load("rbac.yaml") for rule in document.get("rules", [])]
    user = control_plane.add_user("backups", rules=rules)
    client = control_plane.client
    command = [*PYSEDNA, "run", "--kubeconfig", user.kubeconfig, str(tmp_path / "backups/controller.py")]
    with subprocess.Popen(command) as controller:
        try:
            metadata = {"name": "database", "namespace": "default"}
            plans = client.resource("example.com/v1", "BackupPlan")
            plans.create({"metadata": metadata, "spec": {"volume": "data"}})
            plans.wait_until("default/database", is_starting, timeout=60)
            plans.patch("default/database", {"spec": {"volume": ""}})  # the server refuses such a Deployment
            plans.wait_until("default/database", lambda plan: "ReconcileFailed" in str(plan["status"]), timeout=60)
        finally:
            controller.terminate()  # it writes its events first
    selector = "involvedObject.kind=BackupPlan,involvedObject.name=database"
    events = client.resource("v1", "Event").list(namespace="default", field_selector=selector)
    assert {(event["reason"], event["type"]) for event in events.items} == {("ReconcileFailed", "Warning")}
    assert all("claimName" in event["message"] for event in events.items)
    plans.delete("default/database")
