"""Runs commands and servers, with timeouts that allow for a busy machine."""

import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from informers import ApiError, Json
from tests.support.waiting import eventually

TIMEOUT = 600


def run(*command: str | Path, fails: bool = False, **variables: str) -> str:
    """Run a command that must succeed, or with `fails` must fail. Return its stdout followed by its stderr."""
    done = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, check=False)
    output = done.stdout + done.stderr
    assert (done.returncode != 0) == fails, f"{command} exited with {done.returncode}:\n{output}"
    return output


@contextmanager
def serving(log: Path, *command: str, **variables: str) -> Iterator[None]:
    """Run a server in the folder of its log file until the block ends."""
    with (
        log.open("a") as file,
        subprocess.Popen(command, cwd=log.parent, env=os.environ | variables, stdout=file, stderr=file) as server,
    ):
        try:
            yield
        finally:
            server.kill()


def until[T](probe: Callable[[], T | None], what: str) -> T:
    """Wait until `probe` returns something true. The object or the server that it asks need not exist yet."""
    __tracebackhide__ = True
    return eventually(probe, what, timeout=TIMEOUT, interval=0.5, retry_on=(ApiError, KeyError, OSError))


def open_crd(api_version: str, kind: str) -> Json:
    """Return a CRD that accepts any fields, as a stand-in for the CRD of another project."""
    group, version = api_version.split("/")
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": version, "served": True, "storage": True, "schema": schema}],
        },
    }
