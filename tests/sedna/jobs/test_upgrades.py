"""An upgrade of the manager restarts no worker.

A worker is replaced when its spec hash changes. If this test fails, a release would restart the workers of all users.
Do not update the hashes in `HASHES`, unless you have edited the example itself.
"""

from pathlib import Path
from typing import Any

import pytest
import yaml

from informers import Object
from pysedna.sedna.jobs.children.job import Job, read_job
from pysedna.sedna.jobs.reconcile.inputs import with_inputs
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed
from tests.sedna.jobs import make
from tests.sedna.jobs.kinds import JOB_KINDS

EXAMPLES = Path(__file__).parents[3] / "examples"
HASHES = {
    "federated_learning/job.yaml": {
        "faults-aggregation-0": "63df3b9c0e0159fa",
        "faults-train-0": "63df3b9c0e0159fa",
        "faults-train-1": "63df3b9c0e0159fa",
        "faults-train-2": "63df3b9c0e0159fa",
    },
    "federated_learning.yaml": {
        "surface-defects-aggregation-0": "8d5c9bba4b624db3",
        "surface-defects-train-0": "8d5c9bba4b624db3",
        "surface-defects-train-1": "8d5c9bba4b624db3",
    },
    "flower/job.yaml": {
        "flower-aggregation-0": "bd582cb6cf5116c4",
        "flower-train-0": "bd582cb6cf5116c4",
        "flower-train-1": "bd582cb6cf5116c4",
        "flower-train-2": "bd582cb6cf5116c4",
    },
    "incremental_learning/job.yaml": {
        "overheating-train-0": "44660fa1d12dd130",
        "overheating-eval-0": "1704076e350c10b5",
        "overheating-inference-0": "3879bb4d22509cec-62919afb6f6b9ef3",
    },
    "joint_inference/service.yaml": {
        "fault-detection-deployment-cloud": "30a9250678f98445-b38f580c0c48b657",
        "fault-detection-deployment-edge": "89e9101ac940e485-af47afaa9cc69c63",
    },
    "language_models/service.yaml": {
        "chat-deployment-cloud": "80caf3af4ba1a146-a237d82a2f8eb2b3",
        "chat-deployment-edge": "f8a600437ac2dd72-8383c5854d837da9",
    },
    "rollout/fleet.yaml": {},  # a List
    "sedna_kinds.yaml": {
        "helmets-deployment-cloud": "1e71fb1ed5bd2fcc-8db3ec54c5799d30",
        "helmets-deployment-edge": "54fce7ff612f23d1-0f5499be5fa47feb",
        "features-deployment-fe": "238f6d6052361ff5-a6c8fd681aa162bb",
        "tracking-deployment-reidworker": "4378bd991d290a31",
        "tracking-trackingworker-0": "0747ad17807a34eb",
        "search-deployment-reidworker": "4378bd991d290a31",
        "search-deployment-userworker": "4a91658b0cb77789",
        "search-trackingworker-0": "0747ad17807a34eb",
        "reid-reid-0": "0cfe750b94f70840",
        "reid-reid-1": "0cfe750b94f70840",
        "analytics-videoanalytics-0": "18b69991b96c4d2c",
        "helmets-train-0": "4cbdde272927b566",
        "helmets-eval-0": "dfd3aff441feea75",
        "helmets-inference-0": "df920151101b9c0c-0f5499be5fa47feb",
        "weather-train-0": "f475bd7c7997ebd6",
        "weather-eval-0": "70ffcc0d589d3dc8",
    },
}


def hashes(manifests: list[Any]) -> dict[str, str]:
    """Return the spec hash of each worker in these manifests."""
    result = {}
    for manifest in (each for each in manifests if each["kind"] in JOB_KINDS):
        kind = JOB_KINDS[manifest["kind"]]
        job = read_job(Object.from_dict(manifest), kind.spec)
        assert isinstance(job, Job)
        snapshot = JobSnapshot(job, make.workloads(kind, job), make.found(*manifests), Observed(), now="")
        result |= {workload.name: workload.spec_hash for workload in with_inputs(snapshot).workloads}
    return result


def test_the_workers_of_the_examples_keep_their_hashes() -> None:
    files = [path for path in sorted(EXAMPLES.glob("**/*.yaml")) if "apiVersion: sedna.io/" in path.read_text()]
    found = {str(path.relative_to(EXAMPLES)): hashes([*yaml.safe_load_all(path.read_text())]) for path in files}
    assert found == HASHES


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("s3://models/small.pb", "bfac08f7922316cf-83e7b23121de78ef"),
        ("https://host/small.pb?version=2", "bfac08f7922316cf-9730474702b4f612"),
        ("hf://org/small:v1", "bfac08f7922316cf-35f1983047d9b8c6"),
    ],
)
def test_a_worker_that_downloads_its_model_keeps_its_hash(url: str, expected: str) -> None:
    manifests = [make.model("little", url, credentialName="keys"), make.model("big"), make.inference_manifest()]
    assert hashes(manifests)["helmets-deployment-edge"] == expected
