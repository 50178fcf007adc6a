"""The types with which a kind of job describes its workers.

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

    `variable` is the environment variable that tells the worker the location. If several inputs have the same variable,
    its value lists all their locations. `secret` is the name of the Secret with the keys for the URL. A Model or
    Dataset has its own URL and Secret, which are used unless `url` and `secret` are given. With `download`, the data is
    downloaded before the worker starts. `download="index"` means that the URL points to a file that lists what to
    download.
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

    :param type: the type of the worker, such as "train". It is used in the worker's name and in a label.
    :param template: the pod template of the spec, as the user wrote it.
    :param environment: the variables that Sedna's worker library expects, except for the variables of the inputs.
    :param inputs: the Models, Datasets and URLs that the worker reads or writes.
    :param index: the worker's number among the workers of its type, if there can be several.
    :param replicas: in a service, the number of pods of the worker. With None, the user or an autoscaler sets it.
    :param port: the port on which the worker listens. If it is set, a Service is created for all workers of this type.
    :param exclusive: stop the worker before its replacement starts, because the two would read the same camera.
    :param at_edge: send the job to the local controller on the worker's node. This also has the effect of `exclusive`.
    :param host_network: use the network of the node, whatever the template says.
    :param independent: do not replace this worker's pod when another worker of the job changes.
    :param must_succeed: the job is complete when all workers that have this flag have succeeded.
    :param adoptable: a pod that Sedna's Global Manager has started for this worker may keep running.
    :param shape: additional parts of the spec whose change causes the worker to be replaced. A change of the template
        or of the inputs always replaces the worker. A change of `environment` does not, so upgrading the manager
        restarts no worker.
    :param autoscaling: the limits of a HorizontalPodAutoscaler for the worker's Deployment.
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
    """Return the inputs of all these workers."""
    return [input_ for worker in workers for input_ in worker.inputs]
