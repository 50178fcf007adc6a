"""`JobKind` describes one kind of job to the shared reconciler. `JobOptions` holds the settings for all kinds."""

import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from informers import GroupVersionKind
from informers.kinds import POD
from informers.redaction import redact, redact_record
from informers.support import checked
from pysedna.controller import ControllerError
from pysedna.public_errors import public_message
from pysedna.sedna.api.common import API_VERSION, Base
from pysedna.sedna.edge.locations import DEFAULT_HOST_PATHS, HostPaths
from pysedna.sedna.jobs.children.downloads.containers import DOWNLOADER_IMAGE
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.problems import INVALID_SPEC, Problem
from pysedna.sedna.jobs.children.worker import Worker, check_single_pods, check_workers
from pysedna.sedna.jobs.reconcile.lifecycle import Lifecycle

_log = logging.getLogger(__name__)
_log.addFilter(redact_record)


@checked
@dataclass(frozen=True, slots=True)
class JobOptions:
    """The settings that apply to all jobs of a manager.

    :param local_controller_server: the address at which workers reach the local controller of their node (LC_SERVER).
    :param local_controller_root: the directory at which local controllers have mounted the file system of their node.
        Empty if the local controllers do not run in a container.
    :param knowledge_base_server: the address of the knowledge base of lifelong learning (KB_SERVER). Empty if there is
        no knowledge base.
    :param downloader_image: the image of the init containers that download models and data.
    :param workers: how many jobs of the same kind are reconciled at the same time.
    :param host_paths: the paths on nodes that jobs are allowed to use.
    :param reserved_accounts: the service accounts that workers must not use. Each entry is `NAMESPACE:NAME`, or just
        `NAME` to reserve that name in every namespace.
    """

    local_controller_server: str = "http://localhost:9100"
    local_controller_root: str = "/rootfs"
    knowledge_base_server: str = "http://localhost:9020"
    downloader_image: str = DOWNLOADER_IMAGE
    workers: int = 2
    host_paths: HostPaths = DEFAULT_HOST_PATHS
    reserved_accounts: tuple[str, ...] = ("pysedna-manager",)


@checked
@dataclass(frozen=True, slots=True, kw_only=True)
class JobKind[S: Base]:
    """One kind of job.

    :param name: the kind in the API, such as "ReidJob".
    :param api_version: the API group and version of the kind.
    :param spec: the type into which the spec of a job is decoded.
    :param lifecycle: how the workers run: to completion (`RunsToCompletion`) or forever (`KeepsRunning`).
    :param workers: a function that lists the workers of a job. It is called once per reconcile, even if `check` rejects
        the spec. The function must do no I/O. If it raises, the job keeps its workers, and reports InvalidSpec with the
        message of a `TerminalError`. Of any other exception, the job shows only the type, and the traceback is logged.
    :param check: a function that returns what is wrong with a job, or None. It runs in addition to the checks that all
        kinds share.
    """

    name: str
    spec: type[S]
    lifecycle: Lifecycle
    workers: Callable[[Job[S], JobOptions], Sequence[Worker]]
    check: Callable[[Job[S]], Problem | None] = lambda job: None
    api_version: str = API_VERSION

    @property
    def resource(self) -> GroupVersionKind:
        """API version and kind."""
        return GroupVersionKind(self.api_version, self.name)

    def workers_of(self, job: Job[S], options: JobOptions) -> Sequence[Worker] | Problem:
        """Return the workers of a job, or a Problem if the function `workers` raises or returns no valid list.

        :param job: a job of this kind.
        :param options: the settings of the manager.
        """
        try:
            workers = self.workers(job, options)
            check_workers(workers)
            if self.lifecycle.workload_kind == POD:
                check_single_pods(workers)
        except Exception as error:  # noqa: BLE001 - a plug-in may raise anything
            message = public_message(error, ControllerError)
            level = logging.DEBUG if str(error) in message else logging.WARNING  # warn if the status hides the text
            _log.log(level, "cannot list the workers of %s %s", self.name, job.object.key, exc_info=True)
            return Problem(INVALID_SPEC, redact(f"cannot list the workers: {message}"))
        return workers
