"""Serves the pod subresources `log` and `exec`, which need a real process behind the pod."""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any

from aiohttp import web

from informers import BadRequestError, Json
from pysedna.testing.apiserver.endpoints import select_container
from pysedna.testing.cluster.http.pod_exec import execute
from pysedna.testing.cluster.http.pod_logs import LogOptions, stream_log
from pysedna.testing.cluster.processes.layout import Layout


@dataclass(frozen=True, slots=True)
class PodAccess:
    """Serves logs and exec for the pods on `nodes`, which must be nodes that run their pods as processes."""

    layout: Layout
    nodes: Collection[str]

    def serves(self, pod: Json, subresource: str | None) -> bool:
        """Return whether the subresource is `log` or `exec` and the pod is bound to one of the process nodes."""
        return subresource in ("exec", "log") and pod["spec"].get("nodeName") in self.nodes

    async def handle(self, request: web.BaseRequest, subresource: str, read: Callable[[], Json]) -> web.StreamResponse:
        """Handle a `log` or `exec` request. Raises ApiError.

        :param read: returns the current version of the pod, or raises NotFoundError.
        """
        pod = read()
        name = select_container(pod, request.query.get("container", ""))
        paths = self.layout.pod(pod["metadata"]["uid"])
        if subresource == "exec":
            if "running" not in container_status(pod, name)["state"]:
                raise BadRequestError(f'container "{name}" in pod "{pod["metadata"]["name"]}" is not running')
            return await execute(request, paths.launch(name))
        options = LogOptions.parse(request.query)
        status = container_status(pod, name)
        run = status["restartCount"] - options.previous
        path = paths.log(name, run)
        if not path.exists():
            raise _no_log(pod, name, status, previous=options.previous)
        return await stream_log(request, path, options, lambda: _has_ended(read(), name, run))


def container_status(pod: Json, name: str) -> dict[str, Any]:
    """Return the status of a container, or a ContainerCreating status if the node has not reported one yet."""
    status = pod.get("status") or {}
    found = [*(status.get("containerStatuses") or ()), *(status.get("initContainerStatuses") or ())]
    new = {"restartCount": 0, "state": {"waiting": {"reason": "ContainerCreating"}}}
    return next((entry for entry in found if entry["name"] == name), new)


def _has_ended(pod: Json, name: str, run: int) -> bool:
    status = container_status(pod, name)
    waiting = status["state"].get("waiting") or {}
    ended = "terminated" in status["state"] or waiting.get("reason") == "CrashLoopBackOff"
    return bool(status["restartCount"] != run or ended)


def _no_log(pod: Json, name: str, status: Json, *, previous: bool) -> BadRequestError:
    where = f'container "{name}" in pod "{pod["metadata"]["name"]}"'
    if previous:
        return BadRequestError(f"previous terminated {where} not found")
    reason = (status["state"].get("waiting") or {}).get("reason", "ContainerCreating")
    return BadRequestError(f"{where} is waiting to start: {reason}")


def answer_without_process(pod: Json, subresource: str, container: str) -> web.Response:
    """Handle a `log` or `exec` request for a pod that is simulated or not scheduled.

    Such a pod has no process, so its log is empty and an `exec` request is rejected.
    """
    select_container(pod, container)
    if subresource == "log":
        return web.Response(text="")
    name = pod["metadata"]["name"]
    if not pod["spec"].get("nodeName"):
        raise BadRequestError(f"pod {name} does not have a host assigned")
    raise BadRequestError(f"pod {name} is simulated and cannot run commands: use nodes that run pods as processes")
