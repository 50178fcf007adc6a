"""`pysedna run` and `pysedna new`: a new project works as it is written, and while it is changed."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import IO

import pytest

from informers import Client, Object

PLAN, DEPLOYMENT = ("example.com/v1", "BackupPlan"), ("apps/v1", "Deployment")
PYSEDNA = [sys.executable, "-m", "pysedna"]


@pytest.fixture
def project(tmp_path: Path) -> Path:
    subprocess.run([*PYSEDNA, "new", "backups"], cwd=tmp_path, check=True)
    return tmp_path / "backups"


def test_a_file_without_a_crd_gives_an_error_that_explains_how_to_define_one(tmp_path: Path) -> None:
    (tmp_path / "empty.py").touch()
    printed = subprocess.run([*PYSEDNA, "crds", "empty.py"], cwd=tmp_path, capture_output=True, text=True, check=True)
    assert "CRD = crd(MyKind)" in printed.stderr


@pytest.mark.parametrize("source", ["def fail():\n    {}['key']\n\n\nfail()\n", "broken = (\n"])
def test_a_failing_file_shows_the_traceback_that_python_shows(tmp_path: Path, source: str) -> None:
    file = tmp_path / "failing.py"
    file.write_text(source)
    python, pysedna = (
        subprocess.run([*command, str(file)], capture_output=True, text=True, check=False)
        for command in ([sys.executable], [*PYSEDNA, "run"])
    )
    assert "Error" in python.stderr
    assert (pysedna.stderr, pysedna.returncode) == (python.stderr, 1)


@pytest.mark.parametrize(
    ("name", "source", "message"),
    [
        ("without_setup.py", "def add(manager): ...", "expected a function setup(manager)"),
        ("async_setup.py", "async def setup(manager): ...", "setup must be a plain function"),
        ("operator.py", "def setup(manager): ...", "rename the file, because 'operator' is also the name of"),
    ],
)
def test_a_file_that_cannot_be_run_gives_an_error_with_advice(
    tmp_path: Path, name: str, source: str, message: str
) -> None:
    file = tmp_path / name
    file.write_text(source)
    (tmp_path / "config").write_text(
        '{"current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a"}}],'
        ' "clusters": [{"name": "a", "cluster": {"server": "http://127.0.0.1:1"}}]}'
    )
    command = [*PYSEDNA, "run", "--kubeconfig", str(tmp_path / "config"), str(file)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith(f"error: {file}: {message}")


@pytest.fixture
def output(project: Path) -> Iterator[IO[str]]:
    """The output of `pysedna run --local --reload` in a new project. Ctrl-C ends it."""
    command = [*PYSEDNA, "run", "--local", "--reload", "backups.controller"]
    environment = {**os.environ, "PYTHONUNBUFFERED": "1"}
    with subprocess.Popen(
        command, cwd=project, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        assert process.stdout is not None
        yield process.stdout
        process.send_signal(signal.SIGINT)
        process.stdout.read()
    assert process.returncode == 0


@pytest.mark.slow
def test_a_change_restarts_the_controller_and_keeps_the_objects(project: Path, output: IO[str]) -> None:
    def wait_for(text: str) -> str:
        return next(line for line in output if text in line)

    def uses(value: str, deployment: Object | None) -> bool:
        if deployment is None:
            return False
        [container] = deployment["spec"]["template"]["spec"]["containers"]
        return value in (container["image"], *container["command"])

    kubeconfig = wait_for("KUBECONFIG=").strip().partition("=")[2]
    controller = project / "src/backups/controller.py"
    source = controller.read_text()
    with Client.from_kubeconfig(kubeconfig) as client:
        deployments = client.resource(DEPLOYMENT)
        wait_for("manager backups is running")
        metadata = {"name": "database", "namespace": "default"}
        client.resource(PLAN).create({"metadata": metadata, "spec": {"volume": "data"}})
        deployments.wait_until("default/database", lambda found: uses("busybox:1.37", found), timeout=60)

        controller.write_text("broken = (\n")
        wait_for("SyntaxError: '(' was never closed")
        controller.write_text(source.replace("busybox:1.37", "busybox:1.38"))
        deployments.wait_until("default/database", lambda found: uses("busybox:1.38", found), timeout=60)

        controller.with_name("backup.sh").write_text("echo a data file")
        deployments.wait_until("default/database", lambda found: uses("echo a data file", found), timeout=60)
