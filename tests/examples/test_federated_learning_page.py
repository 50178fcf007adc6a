"""The commands of docs/sedna/federated-learning.md work in the order in which they are shown."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/sedna/federated-learning.md").read_text()
INSTALL, CLUSTER, CONTROLLERS, TRAIN, LAST_LINES, USE, FLOWER_CLUSTER, FLOWER_TRAIN = (
    re.sub(r"^\. venv.*\n", "", block, flags=re.MULTILINE) for block in re.findall(r"```\n(.*?)```", PAGE, re.DOTALL)
)

pytestmark = pytest.mark.skipif(shutil.which("kubectl") is None, reason="no kubectl on the PATH")


def run_shells(first: str, third: str, folder: Path, port: int) -> str:
    """Run the commands of the three shells, and return their output. The last command of the first is the cluster."""
    edge = f"127.0.0.1:{port}"
    assert "127.0.0.1:9100" in CONTROLLERS  # the port that workers use by default may be taken here
    second = CONTROLLERS.replace("127.0.0.1:9100", f"{edge} --http '' --local-controller-server http://{edge}")
    shells = folder / "shells"
    shells.write_text(f"set -e\n{second.rstrip()} &\ntrap 'kill $!; wait' EXIT\n{third}")
    allow_root = "--allow-root" if os.geteuid() == 0 else ""
    copy = INSTALL.splitlines()[-1]
    script = f"set -e\n{copy}\n{first.rstrip()} {allow_root} -- bash {shells}".replace("CHECKOUT", str(ROOT))
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    done = subprocess.run(
        ["bash", "-c", script], cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.slow
def test_a_reader_can_train_a_model_and_use_it(tmp_path: Path, reserved_port: int) -> None:
    output = run_shells(CLUSTER, TRAIN + USE, tmp_path, reserved_port)
    assert LAST_LINES.splitlines()[-1] in output
    assert re.search(r"round 30: accuracy 0\.8", output)
    assert re.search(r"1800 answers: accuracy 0\.8", output)
    assert '{"key":"inferenceNumber","value":"1800"}' in output


@pytest.mark.soak
@pytest.mark.timeout(1200)
def test_a_reader_can_train_the_model_with_flower(tmp_path: Path, reserved_port: int) -> None:
    """Installs Flower from PyPI, as the page does."""
    prepare = CLUSTER.splitlines(keepends=True)[0]
    stopped = "kubectl wait --for=jsonpath='{.status.active}'=0 fl/flower --timeout=120s"
    output = run_shells(prepare + FLOWER_CLUSTER, FLOWER_TRAIN + stopped, tmp_path, reserved_port)
    assert re.search(r"Round 5 reached at \S+: accuracy 0\.8", output)
    assert (tmp_path / "cluster/nodes/cloud/models/faults/model.npz").exists()
