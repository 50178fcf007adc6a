"""Reads from the status of a pod why a download has failed, or which commit it has fetched."""

from collections.abc import Mapping
from typing import Any

from informers import Object
from informers.support import redact_url
from pysedna.sedna.downloader import AUTHORITY_KEY, TOKEN, Failure, Report, parse_hub_url
from pysedna.sedna.jobs.children.downloads.containers import runs_downloader
from pysedna.sedna.jobs.children.fields import mapping_at
from pysedna.sedna.jobs.children.problems import (
    DOWNLOAD_FAILED,
    MODEL_INVALID,
    MODEL_NOT_FOUND,
    NO_SPACE,
    TOKEN_REJECTED,
    Problem,
)

# Sedna's init container, which a pod has if Sedna's Global Manager has created the pod.
# The arguments of that container are pairs of a URL and a directory.
_INITIALIZER = "storage-initializer"
_FAILURES: Mapping[int, Problem] = {
    Failure.NOT_FOUND: Problem(DOWNLOAD_FAILED, "the file does not exist"),
    Failure.REJECTED: Problem(
        DOWNLOAD_FAILED, "access is denied; check the credentials, and whether the URL has expired"
    ),
    Failure.INCOMPLETE: Problem(DOWNLOAD_FAILED, "the files have not arrived; see the container's log"),
    Failure.NO_SPACE: Problem(NO_SPACE, "the disk of the node is too full; see the container's log"),
    Failure.TLS: Problem(
        DOWNLOAD_FAILED,
        f"the server has no TLS, or its certificate is not trusted; check {AUTHORITY_KEY} in the Secret that "
        "credentialName names",
    ),
}
_HUB_FAILURES: Mapping[int, Problem] = {
    **_FAILURES,
    Failure.NOT_FOUND: Problem(
        MODEL_NOT_FOUND, "the hub has no such model or revision, or the model is private and needs a token"
    ),
    Failure.REJECTED: Problem(
        TOKEN_REJECTED, f"the hub denies access; check {TOKEN} in the Secret that credentialName names"
    ),
    Failure.NO_FILES: Problem(
        MODEL_INVALID, "no file matches the URL or the format of the Model; the container's log lists the files"
    ),
    Failure.AMBIGUOUS: Problem(
        MODEL_INVALID, "the weights exist in several precisions; add one of the files in the container's log to the URL"
    ),
}


def download_problem(pod: Object) -> Problem | None:
    """Return why a download in the pod's init containers has failed, or None if no download has failed.

    The failure of the last attempt is returned even while the container is running a new attempt.
    """
    arguments = {init.get("name"): init.get("args") for init in (pod.get("spec") or {}).get("initContainers") or ()}
    for status in (pod.get("status") or {}).get("initContainerStatuses") or ():
        is_ours = runs_downloader(status)
        if not is_ours and status.get("name") != _INITIALIZER:
            continue
        ended = mapping_at(status, "state", "terminated") or mapping_at(status, "lastState", "terminated")
        if (code := ended.get("exitCode")) and (args := arguments.get(status["name"])):
            killed = " (OOMKilled)" if ended.get("reason") == "OOMKilled" else ""
            unknown = Problem(DOWNLOAD_FAILED, f"it has exited with code {code}{killed}; see the container's log")
            known = _HUB_FAILURES if parse_hub_url(args[0]) else _FAILURES
            problem = known.get(code, unknown) if is_ours else unknown
            urls = ", ".join(map(redact_url, args[:1] if is_ours else args[::2]))
            subject = f"pod {pod.name}: init container {status['name']}"
            return Problem(problem.reason, f"{subject} cannot download {urls}: {problem.message}")
    return None


def downloaded_commits(pod: Object) -> dict[str, Report]:
    """Return the commit that a pod has downloaded for each of its `hf://` URLs."""
    containers = (pod.get("spec") or {}).get("initContainers") or ()
    urls = {container.get("name"): container["args"][0] for container in containers if container.get("args")}
    return {urls[name]: report for name, report in _reports(pod).items() if parse_hub_url(urls.get(name, ""))}


def has_other_commit(pod: Object, manifest: Mapping[str, Any]) -> bool:
    """Return whether the commit that a pod has downloaded differs from the commit that `manifest` asks for.

    When a job starts, each of its pods separately asks the hub which commit the model's branch points to. If the branch
    moves between these requests, the pods get different commits.
    """
    reports = _reports(pod)
    return any(
        (url := parse_hub_url(container["args"][0])) is not None and url.is_commit and url.revision != report.commit
        for container in manifest["spec"].get("initContainers") or ()
        if (report := reports.get(container.get("name"))) is not None and container.get("args")
    )


def _reports(pod: Object) -> dict[str | None, Report]:
    """Return the parsed termination message of each hub download that has succeeded, by container name."""
    return {
        status["name"]: report
        for status in filter(runs_downloader, (pod.get("status") or {}).get("initContainerStatuses") or ())
        if (ended := (status.get("state") or {}).get("terminated")) and not ended.get("exitCode")
        if (report := Report.parse(str(ended.get("message"))))
    }
