"""The CronJob example on a real control plane, with its generated manifests and their service account."""

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from informers.support.private_files import write_private
from pysedna.testing import BinariesMissingError, ControlPlane, self_signed
from pysedna.testing.control_plane.credentials import for_user
from tests.support.kubectl import Kubectl
from tests.support.waiting import TIMEOUT, eventually

pytestmark = pytest.mark.kube

EXAMPLE = Path(__file__).parents[2] / "examples/cronjob"
PYSEDNA = [sys.executable, "-m", "pysedna"]


def without_a_node(port: int) -> str:
    """Return an overlay that sends the webhooks to a port of this machine, since no pod will run."""
    paths = {
        "CustomResourceDefinition": "/spec/conversion/webhook",
        "MutatingWebhookConfiguration": "/webhooks/0",
        "ValidatingWebhookConfiguration": "/webhooks/0",
    }
    changes: dict[str, tuple[str, object]] = {
        kind: (f"{path}/clientConfig/service/port", port) for kind, path in paths.items()
    }
    changes["Service"] = ("/spec", {"type": "ExternalName", "externalName": "localhost"})
    patches = [
        {"target": {"kind": kind}, "patch": json.dumps([{"op": "add", "path": path, "value": value}])}
        for kind, (path, value) in changes.items()
    ]
    return json.dumps({"resources": ["manifests"], "patches": patches})


@pytest.fixture
def control_plane() -> Iterator[ControlPlane]:
    """One that follows a Service of type ExternalName."""
    try:
        with ControlPlane(api_server_args=["--enable-aggregator-routing=false"]) as plane:
            yield plane
    except BinariesMissingError as error:
        pytest.skip(str(error))


@pytest.fixture
def kubectl(control_plane: ControlPlane, tmp_path: Path, reserved_port: int) -> Iterator[Kubectl]:
    """Install and run the operator, and check afterwards that the server has forbidden none of its requests."""
    kubectl = Kubectl(control_plane.kubeconfig, tmp_path, "cronjob-system")
    certificate, _ = self_signed(tmp_path, "cronjob-webhook.cronjob-system.svc")
    options = [f"--output={tmp_path}/manifests", "--tls-secret=given", f"--ca-file={certificate}"]
    subprocess.run([*PYSEDNA, "manifests", "controller.py", *options], cwd=EXAMPLE, check=True)
    (tmp_path / "kustomization.yaml").write_text(without_a_node(reserved_port))
    kubectl("apply", "--warnings-as-errors", "-k", str(tmp_path))
    kubectl.wait_for_crd("cronjobs.example.com")
    released = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "cronjob"}}
    kubectl("create", "-f", "-", stdin=released)  # saves the wait for a missing one
    token = kubectl("create", "token", "cronjob").strip()
    write_private(tmp_path / "pod.kubeconfig", for_user(control_plane.kubeconfig, user="cronjob", token=token))
    deployment = json.loads(kubectl("get", "deployment", "cronjob", "--output=json"))
    [container] = deployment["spec"]["template"]["spec"]["containers"]
    command = [sys.executable, "-m", *container["command"]]
    command += [each.replace("/etc/webhook", str(tmp_path)) for each in container["args"]]
    command += [f"--kubeconfig={tmp_path}/pod.kubeconfig", "--lease-namespace=cronjob-system"]
    command += ["--http=", f"--webhook-address=127.0.0.1:{reserved_port}"]
    log = tmp_path / "log"
    with log.open("w") as file, subprocess.Popen(command, cwd=EXAMPLE, stderr=file) as operator:
        try:
            eventually(lambda: "manager cronjob is running" in log.read_text())
            yield kubectl
        finally:
            try:
                kubectl("delete", "crd", "cronjobs.example.com")  # while its objects can still be converted
            finally:
                operator.terminate()
    kubectl("delete", "--wait=false", "--ignore-not-found", "-k", str(tmp_path))
    assert operator.returncode == 0
    assert "forbidden" not in log.read_text().lower()


def test_a_cron_job_is_checked_defaulted_converted_and_run(control_plane: ControlPlane, kubectl: Kubectl) -> None:
    def cron_job(**schedule: str) -> object:
        job = {"template": {"spec": {"containers": [{"name": "main", "image": "busybox"}]}}}
        spec = {"schedule": schedule, "job": job, "concurrencyPolicy": "Replace"}
        return {"apiVersion": "example.com/v2", "kind": "CronJob", "metadata": {"name": "report"}, "spec": spec}

    refusal = "spec.schedule: '61 * * * *' is not a cron schedule"
    eventually(lambda: refusal in kubectl.output("create", "--dry-run=server", "-f", "-", stdin=cron_job(minute="61")))
    kubectl("create", "-f", "-", stdin=cron_job(minute="0", hour="0", dayOfMonth="29", month="2"))
    key, resource = "cronjob-system/report", control_plane.client.resource
    v1, v2, jobs = (
        resource("example.com/v1", "CronJob"),
        resource("example.com/v2", "CronJob"),
        resource("batch/v1", "Job"),
    )
    assert v1.get(key)["spec"]["schedule"] == "0 0 29 2 *"

    v2.patch(key, {"status": {"lastScheduleTime": "2000-01-01T00:00:00Z"}}, subresource="status")  # so a run is due
    [first] = v2.wait_until(key, lambda cron: bool(cron and cron["status"].get("active")), TIMEOUT)["status"]["active"]
    assert jobs.get(f"cronjob-system/{first}")["spec"]["template"]["spec"]["restartPolicy"] == "OnFailure"

    v1.patch(key, {"spec": {"schedule": "* * * * *"}})
    jobs.wait_until(f"cronjob-system/{first}", lambda job: job is None, TIMEOUT)
    v1.wait_until(key, lambda cron: cron is not None and cron["status"]["active"] not in ([], [first]), TIMEOUT)
