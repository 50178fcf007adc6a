"""Installs and runs the operators and the Sedna manager with one version of pysedna.

A process stands in for each program's pod. The process has the service account and the roles of its version.
"""

import os
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from prometheus_client.parser import text_string_to_metric_families

from informers.support.private_files import write_private
from pysedna.testing.control_plane.credentials import for_user
from tests.support.http import http_get
from tests.support.kubectl import Kubectl
from tests.support.ports import reserve_port
from tests.support.waiting import TIMEOUT

ROOT = Path(__file__).parents[2]
OPERATORS = ("shop", "databases", "budgets")


@dataclass(frozen=True)
class Process:
    """A running program."""

    popen: subprocess.Popen[bytes]
    port: int
    log: Path

    def reconciles(self) -> Counter[str]:
        """Return the reconciles without an error by the name of the controller, or nothing while the program works."""
        assert self.popen.poll() is None, f"the program has exited, see {self.log}"
        _, page = http_get(f"http://127.0.0.1:{self.port}/metrics")
        counts = Counter[str]()
        for family in text_string_to_metric_families(page):
            for name, labels, value, *_ in family.samples:
                if name in ("workqueue_depth", "controller_runtime_active_workers") and value:
                    return Counter()
                if name == "controller_runtime_reconcile_total" and labels["result"] != "error":
                    counts[labels["controller"]] += int(value)
        return counts


@dataclass(frozen=True)
class Version:
    """One version of pysedna.

    :param source: the root of the version's files.
    :param folder: the user's folder with the operators and their manifests, which both versions share.
    """

    name: str
    python: Path
    source: Path
    folder: Path
    kubectl: Kubectl

    @property
    def environment(self) -> dict[str, str]:
        return {**os.environ, "PYTHONPATH": str(self.source)}

    def run(self, *arguments: str) -> str:
        """Run this version's Python, and return its output."""
        options = {"cwd": self.folder, "env": self.environment, "timeout": TIMEOUT}
        return subprocess.check_output([self.python, *arguments], text=True, **options)

    def install(self) -> None:
        """Apply the CRDs and the roles that this version generates for the operators, and ships for Sedna."""
        files = [self.source / f"deploy/{name}.yaml" for name in ("crds", "rbac", "edge")]
        for name in OPERATORS:
            self.run("-m", "pysedna", "manifests", f"{name}.py", f"--output={name}-manifests")
            files += [self.folder / f"{name}-manifests/{part}.yaml" for part in ("namespace", "crds", "rbac")]
        self.kubectl("apply", *(f"--filename={file}" for file in files if file.exists()))
        self.kubectl("wait", "crds", "--all", "--for=condition=Established")

    @contextmanager
    def running(self, edge_port: int) -> Iterator[Mapping[str, Process]]:
        """Run all programs, and stop them with SIGTERM as a kubelet would."""
        edge = f"--edge=127.0.0.1:{edge_port}", "--edge-any-client"
        with ExitStack() as stack:
            processes = {name: self._start(stack, name, f"{name}-system", "run", f"{name}.py") for name in OPERATORS}
            processes["sedna"] = self._start(stack, "pysedna-manager", "pysedna-system", "manager", *edge)
            yield processes
            for process in processes.values():
                process.popen.terminate()
            for process in processes.values():
                assert process.popen.wait(TIMEOUT) == 0, f"the program has failed, see {process.log}"

    def _start(self, stack: ExitStack, account: str, namespace: str, *arguments: str) -> Process:
        token = self.kubectl("create", "token", account, f"--namespace={namespace}").strip()
        kubeconfig, log = (self.folder / f"{account}-{self.name}.{suffix}" for suffix in ("kubeconfig", "log"))
        write_private(kubeconfig, for_user(self.kubectl.environment["KUBECONFIG"], user=account, token=token))
        port = stack.enter_context(reserve_port())
        options = [f"--kubeconfig={kubeconfig}", f"--lease-namespace={namespace}", f"--http=127.0.0.1:{port}"]
        command = [self.python, "-m", "pysedna", *arguments, *options]
        with log.open("w") as output:
            popen = subprocess.Popen(command, cwd=self.folder, env=self.environment, stdout=output, stderr=output)
        stack.callback(stack.enter_context(popen).kill)
        return Process(popen, port, log)


def versions(exported: Path, folder: Path, kubectl: Kubectl) -> tuple[Version, Version]:
    """Copy the operators into `folder`, and return the commit in the folder `exported` and the checkout."""
    here = Path(__file__).parent
    for file in (exported / "examples/shop.py", here / "databases.py", here / "budgets.py"):
        shutil.copy(file, folder)
    old = Version("old", exported / ".venv/bin/python", exported, folder, kubectl)
    return old, Version("new", Path(sys.executable), ROOT, folder, kubectl)
