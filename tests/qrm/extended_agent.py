"""Runs the scripts of docs/qrm/extend.md as that page says."""

import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

GUIDE = Path(__file__).parents[2] / "docs/qrm/extend.md"
HANDLER_EXAMPLE, INIT_EXAMPLE, _ = re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL)


@contextmanager
def extended_agent(script: str, folder: Path, *options: str) -> Iterator[subprocess.Popen[str]]:
    """Run an agent without pods, and check that it exits cleanly on SIGTERM."""
    (folder / "agent.py").write_text(script)
    (folder / "pods.json").write_text('{"kind": "PodList", "items": []}')
    command = [sys.executable, f"{folder}/agent.py", "qrm", f"--pods={folder}/pods.json", "--http=", *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as agent:
        try:
            yield agent
            agent.terminate()
            assert agent.wait(30) == 0
        finally:
            agent.kill()
