"""`pysedna webhook` as a process."""

import os
import re
import signal
import ssl
import subprocess
import sys
import urllib.request
from collections.abc import Callable
from pathlib import Path

from informers import yaml
from qrm.webhook import PATH

ROOT = Path(__file__).parents[3]
REVIEW = b"""{"request": {
    "uid": "a", "operation": "CREATE", "kind": {"group": "", "version": "v1", "kind": "Pod"},
    "resource": {"group": "", "version": "v1", "resource": "pods"}, "object": {"metadata": {"name": "web"}}
}}"""
type Issue = Callable[[str], tuple[Path, Path]]


def test_the_webhook_serves_reviews_health_and_metrics_until_it_is_stopped(issue: Issue) -> None:
    certificate, _ = issue("command")
    documents = yaml.load_all((ROOT / "deploy/qrm/webhook/webhook.yaml").read_text())
    container = next(document for document in documents if document["kind"] == "Deployment")["spec"]["template"][
        "spec"
    ]["containers"][0]
    deployed = [argument.replace("/certificate", str(certificate.parent)) for argument in container["args"]]
    command = [sys.executable, "-m", "pysedna", *deployed, "--https=127.0.0.1:0", "--http=127.0.0.1:0"]
    environment = {**os.environ, "PYTHONUNBUFFERED": "1"}
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as process:
        try:
            assert process.stdout is not None
            line = process.stdout.readline()
            webhook, health = re.findall(r"https?://\S+:\d+", line)
            trust = ssl.create_default_context(cafile=str(certificate))
            with urllib.request.urlopen(webhook + PATH, REVIEW, 30, context=trust) as answer:
                assert b'"allowed":true' in answer.read()
            with urllib.request.urlopen(f"{health}/readyz", timeout=30) as answer:
                assert answer.read() == b"ok"
            with urllib.request.urlopen(f"{health}/metrics", timeout=30) as answer:
                assert b'_reviews_total{result="allowed",webhook="/validate--v1-pod"} 1.0' in answer.read()
            process.send_signal(signal.SIGTERM)
            assert process.wait(30) == 0
        finally:
            process.kill()
