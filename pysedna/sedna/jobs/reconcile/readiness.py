"""Decides whether a Sedna object is ready, and whether it is stalled. Does no I/O.

Each kind has its own conditions, which other tools do not know. So every status also has a summary of two conditions,
Ready and Stalled, as kstatus (``sigs.k8s.io/cli-utils``) defines them. Helm and Flux stop waiting for an object as soon
as it is stalled. A problem therefore stalls an object only if it does not pass by itself, and does not depend on the
order in which objects are applied.
"""

from dataclasses import dataclass
from typing import Literal

from informers.objects import CRASH_LOOP
from pysedna.sedna.jobs.children import problems
from pysedna.sedna.jobs.children.problems import Problem

_PERMANENT = frozenset(
    {
        CRASH_LOOP,
        problems.ACCOUNT_FORBIDDEN,
        problems.CREDENTIAL_CLASH,
        problems.DATASET_INVALID,
        problems.HOST_PATH_FORBIDDEN,
        problems.INPUTS_CHANGED,
        problems.INVALID_ANNOTATION,
        problems.INVALID_NAME,
        problems.INVALID_SPEC,
        problems.INVALID_URL,
        problems.MODEL_INVALID,
        problems.NAME_TOO_LONG,
        problems.NO_TRAINING_WORKERS,
        problems.PORT_CLASH,
        problems.PROGRESS_DEADLINE_EXCEEDED,
        problems.RECORD_UNREADABLE,
        problems.ROLLBACK_FAILED,
        problems.ROLLED_BACK,
        problems.TOO_LARGE,
    }
)
# A kubelet alternates between these reasons while nothing changes.
_ALTERNATIVES = {"ErrImagePull": "ImagePullBackOff", "ContainerExited": CRASH_LOOP, "RunContainerError": CRASH_LOOP}
# With these reasons, another message is another mistake. The other messages report how one problem develops.
_MISTAKES = frozenset(
    {problems.DATASET_NOT_FOUND, problems.MODEL_NOT_FOUND, problems.SECRET_INVALID, problems.SECRET_NOT_FOUND}
    | _PERMANENT - {CRASH_LOOP, problems.PROGRESS_DEADLINE_EXCEEDED, problems.ROLLBACK_FAILED, problems.ROLLED_BACK}
)


@dataclass(frozen=True, slots=True)
class Verdict:
    """The content of the condition Ready, and whether the object also has the condition Stalled.

    `generation` is the `observedGeneration` of both conditions. Jobs leave it out: Sedna's own CRDs would drop the
    field, so every reconcile would find a changed condition and give it a new timestamp.

    `ignored` and `crashes` become the conditions FieldsIgnored and Crashing. Neither keeps a job from being ready.
    """

    ready: bool | Literal["Unknown"]
    reason: str
    message: str
    is_stalled: bool = False
    generation: int | None = None
    ignored: Problem | None = None
    crashes: Problem | None = None


RUNS = Verdict(True, "Running", "no problem is known")
COMPLETE = Verdict(True, "Complete", "all required workers have succeeded")


def cause(reason: str, message: str = "") -> tuple[str, str]:
    """Return a value that stays the same for as long as an object is not ready for one cause."""
    return _ALTERNATIVES.get(reason, reason), message if reason in _MISTAKES else ""


def blocked_by(problem: Problem) -> Verdict:
    """Return the verdict on an object that is not ready because of a problem."""
    return Verdict(False, problem.reason, problem.message, problem.reason in _PERMANENT and not problem.is_outdated)


def failed_with(problem: Problem) -> Verdict:
    """Return the verdict on an object whose failure is final, whatever the reason is."""
    return Verdict(False, problem.reason, problem.message, is_stalled=True)


def of_workers(problem: Problem | None, *, are_running: bool) -> Verdict:
    """Return the verdict on a job or service that has not finished.

    :param problem: the problem that `kubectl get` shows.
    :param are_running: whether the workers run as the spec asks.
    """
    if problem is None:
        return RUNS
    if are_running and problem.reason in (*problems.NORMAL, problems.AWAITING_COORDINATOR):
        return Verdict(True, problem.reason, problem.message)
    return blocked_by(problem)
