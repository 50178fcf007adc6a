"""A controller written in Go works with the default settings of controller-runtime and envtest."""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.cluster import Cluster

pytestmark = [pytest.mark.kube, pytest.mark.timeout(900)]  # the first build compiles controller-runtime


def test_a_controller_and_its_envtest_suite_work(cluster: Cluster, build_program: Callable[..., Path]) -> None:
    program = build_program("test", "-c", package="./controller")
    environment = {**os.environ, "USE_EXISTING_CLUSTER": "true", "KUBECONFIG": cluster.kubeconfig}
    done = subprocess.run([program], env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
