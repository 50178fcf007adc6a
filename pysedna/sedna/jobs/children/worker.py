"""What a kind of job says about its workers.

A kind lists the workers of a job once per reconcile. Everything else is computed from that list: names, manifests,
references to Models and Datasets, checks, and in the end the status.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from informers.support import checked
from pysedna.sedna.api import HorizontalPodAutoscaling


@checked
@dataclass(frozen=True, slots=True)
class Input:
    """A Model, a Dataset or a URL that a worker reads or writes.

    `variable` is the environment variable that tells the worker the location. Inputs with the same variable are listed
    in it. `secret` names the Secret with the keys for the URL. A Model or Dataset has its own URL and Secret, which are
    used unless `url` and `secret` are given. With `download`, the data is fetched before the worker starts; "index"
    means that the URL is that of a file that lists what to fetch.
    """

    variable: str
    model: str | None = None
    dataset: str | None = None
    url: str | None = None
    secret: str | None = None
    download: bool | Literal["index"] = False


@checked
@dataclass(frozen=True, slots=True)
class Worker:
    """One worker of a job.

    :param type: part of its name and a label, such as "train".
    :param template: the pod template of the spec, as the user wrote it.
    :param environment: what Sedna's worker library expects, apart from the inputs.
    :param inputs: the Models, Datasets and URLs that it reads or writes.
    :param index: its number among the workers of its type, if there can be several.
    :param replicas: the number of its pods in a service; with None, it belongs to the user or an autoscaler.
    :param port: the worker listens there, and a Service leads to all workers of its type.
    :param exclusive: the worker is stopped before its replacement starts, because the two would read the same camera.
    :param at_edge: the same, and the local controller of its node receives the job.
    :param host_network: use the network of the node, whatever the template says.
    :param independent: its pod is not replaced when another worker of the job changes.
    :param must_succeed: the job is complete when all workers with this mark have succeeded.
    :param adoptable: a pod that Sedna's Global Manager has started for this worker may keep running.
    :param shape: further parts of the spec that replace the worker when they change. The template and the inputs always
        do. The environment does not, so a new release of the manager restarts no worker.
    :param autoscaling: the limits of a HorizontalPodAutoscaler for its Deployment.
    """

    type: str
    template: Mapping[str, Any]
    environment: Mapping[str, str | Mapping[str, Any]]
    inputs: Sequence[Input]
    index: int | None = None
    replicas: int | None = None
    port: int | None = None
    exclusive: bool = False
    at_edge: bool = False
    host_network: bool = False
    independent: bool = False
    must_succeed: bool = True
    adoptable: bool = True
    shape: Any = None
    autoscaling: HorizontalPodAutoscaling | None = None


def inputs_of(workers: Iterable[Worker]) -> list[Input]:
    """The inputs of all these workers."""
    return [input_ for worker in workers for input_ in worker.inputs]
