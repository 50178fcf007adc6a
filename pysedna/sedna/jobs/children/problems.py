"""Why a job cannot have its workers: a reason for programs and a message for people.

A problem is a result, not an exception. It becomes a condition and an event of the job.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

INVALID_SPEC = "InvalidSpec"
NO_TRAINING_WORKERS = "NoTrainingWorkers"
NAME_TOO_LONG = "NameTooLong"
INVALID_NAME = "InvalidName"
PORT_CLASH = "PortClash"
MODEL_NOT_FOUND = "ModelNotFound"
MODEL_INVALID = "ModelInvalid"
DATASET_NOT_FOUND = "DatasetNotFound"
DATASET_INVALID = "DatasetInvalid"
SECRET_NOT_FOUND = "SecretNotFound"
SECRET_INVALID = "SecretInvalid"
INVALID_URL = "InvalidURL"
HOST_PATH_FORBIDDEN = "HostPathForbidden"
ACCOUNT_FORBIDDEN = "ServiceAccountForbidden"
CREDENTIAL_CLASH = "CredentialClash"
NAME_TAKEN = "NameTaken"
OLD_WORKERS = "OldWorkersRunning"
REJECTED = "WorkerRejected"
SERVER_ERROR = "ServerError"
AUTOSCALING_UNAVAILABLE = "AutoscalingUnavailable"


@dataclass(frozen=True, slots=True)
class Problem:
    """`reason` is one of the words above; `message` says what is wrong and what to change."""

    reason: str
    message: str


def combine(results: Iterable[Problem | None]) -> Problem | None:
    """Several problems as one: the first reason, every different message. None if there are none."""
    problems = [problem for problem in results if problem is not None]
    if not problems:
        return None
    messages = list(dict.fromkeys(problem.message for problem in problems))
    return Problem(problems[0].reason, "; ".join(messages))
