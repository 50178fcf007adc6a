"""The commands of docs/sedna/federated-learning.md work in the order in which they are shown."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


@pytest.mark.slow
@pytest.mark.skipif(shutil.which("kubectl") is None, reason="no kubectl on the PATH")
def test_a_reader_can_train_a_model_and_use_it(tmp_path: Path, reserved_port: int) -> None:
    text = (ROOT / "docs/sedna/federated-learning.md").read_text()
    blocks = [re.sub(r"^\. venv.*\n", "", block, flags=re.M) for block in re.findall(r"```\n(.*?)```", text, re.DOTALL)]
    install, cluster, controllers, train, last_lines, use = blocks
    assert "pip install" in install
    edge = f"127.0.0.1:{reserved_port}"
    assert "127.0.0.1:9100" in controllers  # the port that workers use by default may be taken here
    controllers = controllers.replace("127.0.0.1:9100", f"{edge} --http '' --local-controller-server http://{edge}")
    shells = tmp_path / "shells"
    shells.write_text(f"set -e\n{controllers.rstrip()} &\ntrap 'kill $!; wait' EXIT\n{train}{use}")
    allow_root = "--allow-root" if os.geteuid() == 0 else ""
    script = f"set -e\ncp -r {ROOT}/examples/* .\n{cluster.rstrip()} {allow_root} -- bash {shells}"
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    done = subprocess.run(
        ["bash", "-c", script], cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert last_lines.splitlines()[-1] in done.stdout
    assert re.search(r"round 30: accuracy 0\.8", done.stdout)
    assert re.search(r"1800 answers: accuracy 0\.8", done.stdout)
    assert '{"key":"inferenceNumber","value":"1800"}' in done.stdout
