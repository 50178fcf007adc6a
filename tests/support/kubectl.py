"""Runs the real kubectl."""

import json
import os
import re
import shutil
import subprocess
from functools import cache
from pathlib import Path

import pytest

from tests.support.waiting import TIMEOUT, eventually


@cache
def _minor_version() -> int:
    if shutil.which("kubectl") is None:
        return 0
    output = subprocess.check_output(["kubectl", "version", "--client"], env={"PATH": os.environ["PATH"]}, text=True)
    return int(re.findall(r"v1\.(\d+)", output)[0])


def require_kubectl(minor: int = 32) -> None:
    """Skip the test unless kubectl is installed, in this minor version or a newer one."""
    if _minor_version() < minor:
        pytest.skip(f"needs kubectl 1.{minor} or newer; `make kube` installs it")


class Kubectl:
    """kubectl for one cluster. Creating it skips the test if kubectl is not installed.

    :param home: a folder for its caches, instead of the user's.
    :param namespace: of the commands that name none.
    """

    def __init__(self, kubeconfig: str | Path, home: Path, namespace: str | None = None) -> None:
        require_kubectl()
        self.command = ["kubectl", *(["--namespace", namespace] if namespace else [])]
        self.environment = {**os.environ, "KUBECONFIG": str(kubeconfig), "HOME": str(home)}

    def __call__(self, *arguments: str, stdin: object = None, fails: bool = False, **variables: str) -> str:
        """Run a command that must succeed, and return its output. With `fails` it must fail, and stderr is added."""
        done = self.run(*arguments, stdin=stdin, **variables)
        output = done.stdout + done.stderr
        assert (done.returncode != 0) == fails, f"{done.args} exited with {done.returncode}:\n{output}"
        return output if fails else done.stdout

    def output(self, *arguments: str, stdin: object = None) -> str:
        """Return stdout and stderr of a command, whatever its exit code."""
        done = self.run(*arguments, stdin=stdin)
        return done.stdout + done.stderr

    def wait_for_crd(self, name: str) -> None:
        """Wait until the objects of a CRD can be listed. Discovery shows them only after it is established."""
        eventually(lambda: self.run("get", name).returncode == 0)

    def run(self, *arguments: str, stdin: object = None, **variables: str) -> subprocess.CompletedProcess[str]:
        """Run a command, whatever its exit code.

        :param stdin: text, or a value to send as JSON.
        :param variables: further environment variables.
        """
        return subprocess.run(
            [*self.command, *arguments],
            input=stdin if isinstance(stdin, str | None) else json.dumps(stdin),
            env=self.environment | variables,
            capture_output=True,
            text=True,
            timeout=TIMEOUT,
            check=False,
        )
