"""The reports of `pysedna.sedna.worker` reach the status through Sedna's local controller, which SEDNA_LC names."""

import subprocess
import sys
from pathlib import Path

import pytest

from pysedna.sedna import worker
from tests.sedna.scenarios.edge_site import DATA, LearningJob, Site, template
from tests.sedna.scenarios.edge_site.nodes import RealNode

pytestmark = pytest.mark.slow


@pytest.fixture
def site(real_site: Site) -> Site:
    real_site.start_manager()
    return real_site


def run_worker(site: Site, pod: str, code: str) -> None:
    """Run Python with the variables of the pod that has `pod` in its name. Its reports are flushed at exit."""
    node = site.node()
    assert isinstance(node, RealNode)
    (container,) = site.until(lambda: site.pods(pod), f"{pod} runs")[0]["spec"]["containers"]
    environment = {variable["name"]: variable.get("value", "") for variable in container["env"]}
    environment["LC_SERVER"] = f"http://{node.address()}"
    command = [sys.executable, "-S", "-B", "-c", f"from worker import *; {code}"]
    subprocess.run(command, cwd=Path(worker.__file__).parent, env=environment, check=True)


def metrics(site: Site, kind: str, name: str) -> dict[str, str]:
    found = site.until(lambda: site.status(kind, name).get("metrics"), f"{name} has metrics")
    return {metric["key"]: metric["value"] for metric in found}


def test_the_counters_of_joint_inference_reach_the_service(site: Site) -> None:
    for name in ("little", "big"):
        site.create("Model", name, url=f"/models/{name}/model.pb", format="pb")
    site.create(
        "JointInferenceService",
        "service",
        edgeWorker={"model": {"name": "little"}, "hardExampleMining": {"name": "IBT"}, "template": template()},
        cloudWorker={"model": {"name": "big"}, "template": template("cloud")},
    )
    run_worker(site, "-edge-", "InferenceCounters().count(8_000_000, hard=2_000_000, cloud_unreachable=3)")
    assert metrics(site, "JointInferenceService", "service") == {
        "inferenceNumber": "8000000",
        "hardExampleNumber": "2000000",
        "uploadCloudRatio": "0.25",
        "cloudUnreachableNumber": "3",
    }


def test_a_round_reaches_the_federated_job_and_its_model(site: Site) -> None:
    site.create("Model", "shared", url="/models/shared/model.pb", format="pb")
    site.create("Dataset", "samples", url=DATA, format="txt", nodeName="edge-0")
    site.create(
        "FederatedLearningJob",
        "job",
        aggregationWorker={"model": {"name": "shared"}, "template": template("cloud")},
        trainingWorkers=[{"dataset": {"name": "samples"}, "template": template()}],
    )
    run_worker(site, "-train-", "Reporter('FederatedLearningJob').round(3, accuracy=0.8, loss=float('nan'))")
    site.until(lambda: "Round 3 " in str(site.status("FederatedLearningJob", "job")))
    assert metrics(site, "Model", "shared")["accuracy"] == "0.8"


def test_the_results_of_training_and_evaluation_deploy_a_model(site: Site) -> None:
    job = LearningJob(site)
    completed = "Reporter('IncrementalLearningJob').completed"
    job.reach("Train/Running")
    job.write_model()
    run_worker(site, "-train-", f"{completed}('train', dict(format='pb', url=settings.model_url + '/model.pb'))")
    job.reach("Eval/Running")
    models = "[dict(format='pb', url=u, metrics={'precision': [p]}) for u, p in zip(settings.model_urls, (0.9, 0.5))]"
    run_worker(site, "-eval-", f"{completed}('eval', *{models})")
    assert metrics(site, "Model", "deployed") == {"precision": "[0.9]"}
    job.reach("Train/Waiting")
    assert job.node.path("/models/deployed/model.pb").read_text() == "model of round 1"
