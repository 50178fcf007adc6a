from typing import Any

import pytest
from pysedna.testing import LocalCluster, assert_converges, running_manager

from PACKAGE.controller import CRD, Batch, setup


def batch(*, seconds: str, exit_code: str = "0") -> dict[str, Any]:
    """Return a batch whose simulated pods exit after `seconds`."""
    annotations = {"simulate.pysedna.io/run-seconds": seconds, "simulate.pysedna.io/exit-code": exit_code}
    template = {"metadata": {"annotations": annotations}, "spec": {"containers": [{"name": "main", "image": "work:1"}]}}
    return {
        "apiVersion": "example.com/v1",
        "kind": "Batch",
        "metadata": {"name": "work", "namespace": "default"},
        "spec": {"parts": 2, "template": template},
    }


def test_a_running_batch_survives_faults() -> None:
    """Creates, edits and deletes the batch many times, each time with a crash, a failed write or another fault."""
    # This batch never becomes Ready, and edits of its template do not reach its pods.
    assert_converges(setup, batch(seconds="forever"), skip=["unreached", "edit:spec.template*"])


def test_a_batch_finishes_despite_faults() -> None:
    assert_converges(setup, batch(seconds="60"), skip=["edit"])  # a finished batch ignores edits


@pytest.mark.parametrize(("exit_code", "phase"), [("0", "Succeeded"), ("1", "Failed")])
def test_a_batch_ends_as_its_pods_do(local_cluster: LocalCluster, exit_code: str, phase: str) -> None:
    """`pytest --control-plane=real` runs this test on a real kube-apiserver."""
    local_cluster.install_crds([CRD])
    with running_manager(setup, local_cluster.client):
        local_cluster.client.resource("example.com/v1", "Batch").create(batch(seconds="0", exit_code=exit_code))
        batches = local_cluster.client.resource(Batch)
        batches.wait_until("default/work", lambda job: job is not None and job.status.phase == phase, timeout=60)
