"""Add-ons beside the real controllers of their kinds, with the generated roles. The audit log has their writes."""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from informers import Object
from pysedna.testing import ControlPlane
from tests.controller.children.apps import DEPLOYMENT, JOB, child, job, workload
from tests.kube.test_uninstall import Operator
from tests.support.waiting import eventually

pytestmark = pytest.mark.kube

PAGE = (Path(__file__).parents[2] / "docs/howto/add-ons.md").read_text()
BUDGETS = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)[0]
[COMMANDS] = re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
BUDGET, CRON_JOB = ("policy/v1", "PodDisruptionBudget"), ("batch/v1", "CronJob")
RUN_NOW = """
def reconcile(cron_job, context):
    by_hand = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "by-hand"}}
    others = [job for job in context.children(("batch/v1", "Job")) if job.name != "by-hand"]
    context.apply_children([*others, by_hand | {"spec": cron_job["spec"]["jobTemplate"]["spec"]}])

def setup(manager):
    jobs = [("batch/v1", "Job")]
    manager.reconciler(("batch/v1", "CronJob"), reconcile, owns=jobs, manages=lambda obj: "run-now" in obj.labels)
"""
CONTROLLERS = ("deployment", "replicaset", "cronjob", "garbage-collector", "namespace", "serviceaccount")
POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [
        {"level": "None", "resources": [{"group": "", "resources": ["events"]}]},
        {
            "level": "Request",
            "userGroups": ["system:serviceaccounts"],
            "verbs": ["create", "update", "patch", "delete", "deletecollection"],
        },
    ],
}


@pytest.fixture(scope="module")
def audit_log(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("audit") / "audit.log"


@pytest.fixture(scope="module")
def plane(audit_log: Path) -> Iterator[ControlPlane]:
    (policy := audit_log.with_name("policy.json")).write_text(json.dumps(POLICY))
    arguments = [f"--audit-policy-file={policy}", f"--audit-log-path={audit_log}"]
    arguments.append("--enable-admission-plugins=OwnerReferencesPermissionEnforcement")
    with ControlPlane(controllers=[f"{name}-controller" for name in CONTROLLERS], api_server_args=arguments) as plane:
        yield plane


@pytest.fixture
def namespace(plane: ControlPlane) -> str:
    return plane.client.resource("v1", "Namespace").create({"metadata": {"generateName": "add-on-"}}).name


def writes_of(operator: Operator, audit_log: Path) -> list[str]:
    """Return every write that the operator has sent, whether or not it was accepted, except dry runs and events."""
    events = map(json.loads, audit_log.read_text().split("\n")[:-1])  # the last line may be incomplete
    ours = [each for each in events if each["user"]["username"].endswith(f":{operator.name}")]
    return [
        f"{each['verb']} {each['requestURI'].partition('?')[0].partition(operator.namespace + '/')[2]}"
        for each in ours
        if "dryRun" not in each["requestURI"] and "dryRun" not in each.get("requestObject", {})
    ]


def objects(operator: Operator, kind: tuple[str, str]) -> dict[str, Object]:
    return {each.name: each for each in operator.plane.client.resource(kind).list(namespace=operator.namespace)}


def test_the_add_on_of_the_guide_writes_only_its_children(
    plane: ControlPlane, namespace: str, tmp_path: Path, audit_log: Path
) -> None:
    opt_in, opt_out = (command.partition("#")[0].split()[1:] for command in COMMANDS.splitlines())
    for name in ("web", "other"):
        plane.client.resource(DEPLOYMENT).create(workload() | {"metadata": {"name": name, "namespace": namespace}})
    with Operator(plane, namespace, tmp_path, BUDGETS) as operator:
        operator.follow("kubectl apply -k manifests")
        operator.start()
        operator.kubectl(*opt_in)
        eventually(lambda: objects(operator, BUDGET))
        operator.close()

        operator.kubectl(*opt_out)
        diff = [sys.executable, "-m", "pysedna", "diff", *operator.options, "--kubeconfig=account"]
        assert "it has opted out" in subprocess.run(diff, cwd=tmp_path, capture_output=True, text=True).stdout
        operator.start()
        eventually(lambda: not objects(operator, BUDGET))
        operator.kubectl(*opt_in)
        eventually(lambda: objects(operator, BUDGET))
    operator.follow("kubectl delete -k manifests --wait=false")
    operator.kubectl("delete", "deployments", "--all")
    eventually(lambda: not objects(operator, BUDGET))
    assert writes_of(operator, audit_log) == [
        f"{verb} poddisruptionbudgets/web" for verb in ("patch", "delete", "patch")
    ]


def test_the_job_of_the_cron_job_controller_outlasts_an_opt_out(
    plane: ControlPlane, namespace: str, tmp_path: Path, audit_log: Path
) -> None:
    cron_jobs = plane.client.resource(CRON_JOB)
    spec = {"schedule": "@yearly", "jobTemplate": {"spec": job()["spec"]}}
    key = cron_jobs.create(child(CRON_JOB, spec=spec) | {"metadata": {"name": "report", "namespace": namespace}}).key
    # The run of this year has been missed, so the real controller starts a Job at once.
    cron_jobs.patch(key, {"status": {"lastScheduleTime": "2020-01-01T00:00:00Z"}}, subresource="status")
    with Operator(plane, namespace, tmp_path, RUN_NOW) as operator:
        (theirs,) = eventually(lambda: objects(operator, JOB)).values()
        operator.follow("kubectl apply -k manifests")
        operator.start()
        operator.kubectl("label", "cronjob", "report", "run-now=true")
        eventually(lambda: "by-hand" in objects(operator, JOB))
        operator.kubectl("label", "cronjob", "report", "run-now-")
        eventually(lambda: "by-hand" not in objects(operator, JOB))
    assert [each.resource_version for each in objects(operator, JOB).values()] == [theirs.resource_version]
    operator.follow("kubectl delete -k manifests --wait=false")
    operator.kubectl("delete", "cronjob", "report")
    eventually(lambda: len(writes_of(operator, audit_log)) >= 2)
    assert writes_of(operator, audit_log) == ["patch jobs/by-hand", "delete jobs/by-hand"]
