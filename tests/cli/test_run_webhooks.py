"""`pysedna run` with a file that declares webhooks."""

import json
import os
import signal
import ssl
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.request import urlopen

import pytest

from informers import Client, InternalError, InvalidError

RUN = [sys.executable, "-m", "pysedna", "run"]
SOURCE = """
def default(config, request):
    config.setdefault("data", {}).setdefault("size", "1")

def validate(config, request):
    if config["data"]["size"] == "0":
        request.deny("must not be 0", field="data.size")

def setup(manager):
    manager.webhook(("v1", "ConfigMap"), default=default, validate=validate)
"""


@pytest.fixture
def file(tmp_path: Path) -> Path:
    (tmp_path / "sizes.py").write_text(SOURCE)
    return tmp_path / "sizes.py"


@pytest.fixture
def unreachable(tmp_path: Path) -> str:
    """The option for a cluster that does not answer, so that the process never leads."""
    (tmp_path / "config").write_text(
        '{"current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a"}}],'
        ' "clusters": [{"name": "a", "cluster": {"server": "http://127.0.0.1:1"}}]}'
    )
    return f"--kubeconfig={tmp_path / 'config'}"


@contextmanager
def running(*arguments: str | Path) -> Iterator[Callable[[str], str]]:
    """Yield a function that waits for a line with some text, and returns the rest of that line."""
    environment = {**os.environ, "PYTHONUNBUFFERED": "1"}
    with subprocess.Popen(
        [*RUN, *arguments], env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        output = process.stdout
        assert output is not None
        try:
            yield lambda text: next(line for line in output if text in line).partition(text)[2].strip()
        finally:
            process.send_signal(signal.SIGTERM)
            output.read()
    assert process.returncode == 0


@pytest.mark.slow
def test_a_local_cluster_calls_the_webhooks_of_the_latest_version_of_the_file(file: Path) -> None:
    with running("--local", "--reload", file) as after, Client.from_kubeconfig(after("KUBECONFIG=")) as client:
        configs, empty = client.resource("v1", "ConfigMap"), {"data": {"size": "0"}}
        config = configs.create({"metadata": {"name": "a", "namespace": "default"}})  # as early as a user can
        assert config["data"] == {"size": "1"}
        with pytest.raises(InvalidError, match="must not be 0"):
            configs.patch(config.key, empty)

        file.write_text("broken = (\n")
        after("'(' was never closed")
        with pytest.raises(InternalError, match="failed calling webhook"):
            configs.patch(config.key, empty)

        file.write_text("def setup(manager): ...\n")
        after("manager sizes is running")
        configs.patch(config.key, empty)


@pytest.mark.slow
def test_a_replica_that_does_not_lead_serves_the_webhooks(
    file: Path, unreachable: str, issue: Callable[[str], tuple[Path, Path]]
) -> None:
    certificate, _ = issue("run")
    request = {
        "uid": "1",
        "operation": "CREATE",
        "kind": {"group": "", "version": "v1", "kind": "ConfigMap"},
        "resource": {"group": "", "version": "v1", "resource": "configmaps"},
        "object": {"metadata": {"name": "a"}, "data": {"size": "0"}},
    }
    with running(unreachable, "--webhook-cert-dir", certificate.parent, "--webhook-address=127.0.0.1:0", file) as after:
        url = f"https://127.0.0.1:{after(' on port ')}/validate--v1-configmap"
        trust = ssl.create_default_context(cafile=certificate)
        with urlopen(url, json.dumps({"request": request}).encode(), 30, context=trust) as answer:
            assert json.load(answer)["response"]["status"]["code"] == 422
        with urlopen(f"{after('is running, see ')}/webhooks", timeout=30) as answer:
            assert answer.status == 200


@pytest.mark.slow
def test_without_a_certificate_the_webhooks_must_be_turned_off_explicitly(file: Path, unreachable: str) -> None:
    done = subprocess.run([*RUN, unreachable, file], capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith(f"error: {file} declares webhooks, which need a certificate: use --local")
    with running(unreachable, "--no-webhooks", file) as after:
        after("manager sizes is running")
