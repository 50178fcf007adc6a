"""What pod templates may not ask for. Pure.

The manager creates workers with its own permissions, so the API server cannot apply those of a job's author. See
`docs/concepts/threat-model.md`. The host paths that follow from URLs are checked in `storage`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

from pysedna.sedna.edge.host_paths import HostPaths
from pysedna.sedna.edge.learning import hot_update_folder
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.problems import ACCOUNT_FORBIDDEN, HOST_PATH_FORBIDDEN, Problem
from pysedna.sedna.jobs.children.worker import Worker


def check_access(
    job: Job[Any], workers: Iterable[Worker], host_paths: HostPaths, reserved_accounts: Collection[str]
) -> Problem | None:
    """Return the problem of the first template that has a reserved service account or a forbidden host path."""
    for worker in workers:
        spec = worker.template["spec"]
        # The API server still accepts the deprecated field.
        account = str(spec.get("serviceAccountName") or spec.get("serviceAccount") or "default")
        if account in reserved_accounts or f"{job.namespace}:{account}" in reserved_accounts:
            message = f"service account {account!r} is reserved; set serviceAccountName to another one"
            return Problem(ACCOUNT_FORBIDDEN, f"{worker.type} worker: {message}")
        for path in _host_paths(spec):
            if path != hot_update_folder(job.object) and (refusal := host_paths.check(path)):
                return Problem(HOST_PATH_FORBIDDEN, f"{worker.type} worker: {refusal}")
    return None


def _host_paths(spec: Mapping[str, Any]) -> Iterator[str]:
    """The paths of the hostPath volumes. Malformed volumes are left to the API server, which rejects them."""
    volumes = spec.get("volumes")
    for volume in volumes if isinstance(volumes, list) else ():
        match volume:
            case {"hostPath": {"path": str(path)}}:
                yield path
