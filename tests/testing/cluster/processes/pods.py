"""Runs pods on process nodes."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from informers import Client, Object
from informers.objects.views import Json

WAIT = 60.0


@dataclass(frozen=True)
class Pods:
    """Short ways to the pods of one namespace. `directory`: where the cluster keeps the files of its nodes."""

    client: Client
    kubeconfig: str
    directory: Path
    namespace: str

    def create(self, name: str, command: str, *, container: Json | None = None, **spec: Any) -> Object:
        """Create a pod that runs a shell command."""
        main = {"name": "main", "image": "none", "command": ["sh", "-c", command], **(container or {})}
        spec = {"restartPolicy": "Never", "containers": [main], **spec}
        return self.add("Pod", name, spec=spec, metadata={"labels": {"app": name}})

    def add(self, kind: str, name: str, *, metadata: Json | None = None, **members: Any) -> Object:
        metadata = {"name": name, "namespace": self.namespace, **(metadata or {})}
        return self.client.resource("v1", kind).create({"metadata": metadata, **members})

    def wait(self, name: str, holds: Callable[[Json], Any]) -> Json:
        """Wait until the status of a pod fulfils a condition, and return it."""
        pods = self.client.resource("v1", "Pod")
        found = pods.wait_until(f"{self.namespace}/{name}", lambda pod: pod and holds(pod.get("status") or {}), WAIT)
        assert found is not None
        return found.to_dict()["status"]

    def phase(self, name: str, phase: str) -> Json:
        return self.wait(name, lambda status: status.get("phase") == phase)

    def delete(self, name: str, **options: Any) -> None:
        """Delete a pod and wait until it is gone."""
        pods = self.client.resource("v1", "Pod")
        pods.delete(f"{self.namespace}/{name}", **options)
        pods.wait_until(f"{self.namespace}/{name}", lambda pod: pod is None, WAIT)

    def log(self, name: str, **query: str) -> str:
        text = "&".join(f"{key}={value}" for key, value in query.items())
        path = f"/api/v1/namespaces/{self.namespace}/pods/{name}/log?{text}"
        return self.client.raw("GET", path, timeout=WAIT).decode()

    def output(self, name: str, command: str, **more: Any) -> str:
        """Run a pod until it succeeds, and return what it has written."""
        self.create(name, command, **more)
        ended = self.wait(name, lambda status: status.get("phase") in ("Succeeded", "Failed"))
        log = self.log(name)
        assert ended["phase"] == "Succeeded", log
        return log
