"""The whole story, played by the command as a user starts it.

On the embedded cluster, `.ci/new-user` plays the story with `make demo`, as an ordinary user.
"""

import re
import subprocess
import sys

import pytest

STEPS = (
    "Train a model on three nodes",
    "Serve it beside a small model",
    "Apply a job and a service",
    "Delete a trainer three times",
    "Delete parts of the service",
    "Edit the job and the service",
    "Cut off an edge node",
    "Kill the active manager",
    "Delete all jobs and services",
    "Ship a model to five sites",
    "Ship a model that crashes",
)


def demo(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "pysedna", "demo", *words], capture_output=True, text=True, check=False
    )


@pytest.mark.kube
@pytest.mark.usefixtures("control_plane")
def test_every_step_of_the_demo_passes_on_a_real_control_plane() -> None:
    result = demo("--control-plane=real")
    assert result.returncode == 0, result.stdout + result.stderr
    assert "cluster: https://" in result.stdout
    table = result.stdout[result.stdout.index("step  ") :]
    assert max(map(len, result.stdout.splitlines())) <= 80
    for number, title in enumerate(STEPS, start=1):
        assert f"{number}. {title}" in table
    assert re.search(r"All 11 steps passed in \d+\.\d s", result.stdout), result.stdout
    assert "\x1b" not in result.stdout, "plain lines without a terminal"


@pytest.mark.slow
def test_a_failed_step_is_named_and_sets_the_exit_code() -> None:
    result = demo("--step-timeout", "0")
    assert result.returncode == 1, result.stdout + result.stderr
    assert "Step 1 failed: waited 0 s for pod faults-train-1 to run" in result.stdout
    assert "FAILED" in result.stdout[result.stdout.index("step  ") :]
    assert "Last lines of manager-a" in result.stdout
    assert "Traceback" not in result.stdout + result.stderr
