"""The commands of examples/rollout/README.md work, and print what that page shows."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PAGE, TRANSCRIPTS = (ROOT / "examples/rollout/README.md").read_text().split("## What you see")
CLUSTER, MANAGER, START, GOOD, BAD = re.findall(r"```\n(.*?)```", PAGE, re.DOTALL)

# The statuses of the services that wait may follow the Model's status a moment later.
SETTLE = """
until [ "$(kubectl get featureextractionservices | grep --count RolloutHalted)" = 4 ]; do sleep 0.2; done
kubectl get featureextractionservices
"""


def rows(output: str) -> set[str]:
    """Return the table rows about the Model and the services, without the alignment and the column AGE.

    Any site may be the first, so the numbers of the sites are left out too.
    """
    lines = re.sub(r"(?m)^site-\d", "site-", output).splitlines()
    return {" ".join(line.split()[:-1]) for line in lines if line.startswith(("features ", "site-"))}


@pytest.mark.slow
@pytest.mark.skipif(shutil.which("kubectl") is None, reason="no kubectl on the PATH")
def test_a_reader_sees_the_rollouts_that_the_readme_shows(tmp_path: Path) -> None:
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    manager, watch = f"{MANAGER.rstrip()} --http '' &", "kubectl get models --watch &"
    shells = ["set -e", "trap 'kill $(jobs -p); wait' EXIT", manager, START, watch, GOOD, BAD, SETTLE]
    (tmp_path / "shells").write_text("\n".join(shells))
    script = f"{CLUSTER.rstrip()} {'--allow-root' if os.geteuid() == 0 else ''} -- bash shells"
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    done = subprocess.run(["bash", "-c", script], cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr

    commands = re.findall(r"^\$ (kubectl [^#\n]*)", TRANSCRIPTS, re.MULTILINE)
    assert commands
    assert {command.strip() for command in commands} <= {*GOOD.splitlines(), *BAD.splitlines()}
    assert set() < rows(TRANSCRIPTS) <= rows(done.stdout), done.stdout
