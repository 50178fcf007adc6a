"""Models from a hub: the download with the real client, the pods that run it, and the status of their job."""

from __future__ import annotations

import base64
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from informers import Object
from pysedna.controller import Manager
from pysedna.sedna import hub as program
from pysedna.sedna.api.common import API_VERSION
from pysedna.sedna.edge.credentials import credential_of
from pysedna.sedna.edge.locations import DEFAULT_HOST_PATHS, HostPaths
from pysedna.sedna.hub import Failure
from pysedna.sedna.jobs import JobOptions, video_analytics
from pysedna.sedna.jobs.children.pod_state import pod_problem
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.storage import StorageLocation, storage
from pysedna.testing import FakeClient
from pysedna.testing.cluster import LocalCluster, ProcessOptions
from tests.sedna.fake_hub import FakeHub, running_hub
from tests.sedna.jobs import make
from tests.sedna.jobs.world import DEFINITIONS
from tests.support.managers import RunningManager
from tests.support.waiting import eventually

URL = "hf://org/model"
TOKEN = "hf_s3cret"


@pytest.fixture
def hub(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeHub]:
    from huggingface_hub import close_session, constants

    with running_hub() as running:
        # The client derives these from HF_ENDPOINT when it is imported.
        template = constants.HUGGINGFACE_CO_URL_TEMPLATE.replace(constants.ENDPOINT, running.url)
        monkeypatch.setattr(constants, "HUGGINGFACE_CO_URL_TEMPLATE", template)
        monkeypatch.setattr(constants, "ENDPOINT", running.url)
        monkeypatch.setattr("tqdm.tqdm.monitor_interval", 0)  # its thread would outlive the test
        monkeypatch.delenv("HF_TOKEN", raising=False)
        yield running
        close_session()


def start(folder: Path, url: str = URL, pod: str = "pod") -> bytes | int:
    """The weights that a pod gets, or the exit code of its download."""
    return program.main(url, str(folder), str(folder / pod)) or (folder / pod / "weights").read_bytes()


def test_a_revision_is_downloaded_once_and_used_while_the_hub_is_unreachable(hub: FakeHub, tmp_path: Path) -> None:
    assert start(tmp_path, pod="first") == start(tmp_path, pod="second") == b"one"
    assert sorted(hub.downloads) == ["config.json", "weights"]
    hub.push(b"two", "v2")
    hub.stop()
    assert start(tmp_path, pod="third") == b"one"
    assert start(tmp_path, f"{URL}:v2") == Failure.INCOMPLETE


def test_a_new_pod_follows_a_branch_and_running_pods_keep_their_files(hub: FakeHub, tmp_path: Path) -> None:
    first = hub.revisions["main"]
    start(tmp_path, pod="old")
    hub.push(b"two")
    hub.push(b"three", "refs/pr/1")
    assert [start(tmp_path, URL + end) for end in ("", ":refs/pr/1", f":{first}")] == [b"two", b"three", b"one"]
    assert (tmp_path / "old/weights").read_bytes() == b"one"
    assert hub.downloads.count("config.json") == 1


def test_certificates_that_only_the_worker_has_are_ignored(
    hub: FakeHub, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "missing.pem"))
    assert start(tmp_path) == b"one"


def test_pods_that_start_together_share_one_download(hub: FakeHub, tmp_path: Path) -> None:
    with ThreadPoolExecutor() as pool:
        assert list(pool.map(lambda pod: start(tmp_path, pod=pod), "abc")) == [b"one"] * 3
    assert sorted(hub.downloads) == ["config.json", "weights"]


@pytest.mark.slow
@pytest.mark.parametrize(("is_reachable", "expected"), [(True, b"two"), (False, b"one")])
def test_a_killed_download_is_never_used(hub: FakeHub, tmp_path: Path, is_reachable: bool, expected: bytes) -> None:
    start(tmp_path)
    hub.push(b"two")
    asked, killed = threading.Event(), threading.Event()
    hub.before_file = lambda name: (asked.set(), killed.wait())
    command = [sys.executable, "-m", program.__name__, URL, str(tmp_path), str(tmp_path / "killed")]
    with subprocess.Popen(command, env={**os.environ, "HF_ENDPOINT": hub.url}) as process:
        assert asked.wait(60)
        process.kill()
    killed.set()
    assert list(tmp_path.rglob("*.incomplete"))
    if not is_reachable:
        hub.stop()
    assert start(tmp_path) == expected
    assert not is_reachable or not list(tmp_path.rglob("*.incomplete"))


@pytest.mark.parametrize(
    ("url", "needed", "given", "expected"),
    [
        ("hf://org/other", None, "", Failure.NOT_FOUND),
        ("hf://org/other", TOKEN, TOKEN, Failure.NOT_FOUND),
        (f"{URL}:v9", None, "", Failure.NOT_FOUND),
        (URL, TOKEN, "", Failure.NOT_FOUND),
        (URL, "another", TOKEN, Failure.REFUSED),
        (URL, TOKEN, f"{TOKEN}\nmore", Failure.REFUSED),
        (URL, TOKEN, f"{TOKEN}\n", b"one"),
    ],
)
def test_the_answer_of_the_hub_counts_even_with_a_copy_and_the_token_is_not_logged(
    hub: FakeHub,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capfd: pytest.CaptureFixture[str],
    url: str,
    needed: str | None,
    given: str,
    expected: object,
) -> None:
    start(tmp_path)
    hub.token = needed
    monkeypatch.setenv("HF_TOKEN", given)
    assert start(tmp_path, url) == expected
    assert TOKEN not in "".join(capfd.readouterr())


@pytest.mark.parametrize(
    "url",
    [
        *("hf://", "hf:org/model", "hf://model", "hf://org/model/file", "hf://org/model:", "hf://org/model@v1"),
        *("hf://org/..", "hf://org/model:a/../b", "hf://a--b/c", "hf://org/$(HF_TOKEN)", f"hf://me:{TOKEN}@org/model"),
    ],
)
def test_a_malformed_url_is_refused(url: str) -> None:
    problem = storage([StorageLocation("MODEL_URL", url)])
    assert isinstance(problem, Problem)
    assert problem.reason == "InvalidURL"
    assert TOKEN not in problem.message


def create_job(client: Any, url: str, namespace: str = "default", **container: Any) -> None:
    metadata = {"name": "chat", "namespace": namespace}
    data = {"HF_TOKEN": base64.b64encode(TOKEN.encode()).decode()}
    client.resource("v1", "Secret").create({"metadata": metadata, "data": data})
    model = {"url": url, "format": "safetensors", "credentialName": "chat"}
    client.resource(API_VERSION, "Model").create({"metadata": metadata, "spec": model})
    job = {"model": {"name": "chat"}, "template": make.template(containers=[make.container(**container)])}
    client.resource(API_VERSION, "VideoAnalyticsJob").create({"metadata": metadata, "spec": job})


def running_manager(client: Any, host_paths: HostPaths = DEFAULT_HOST_PATHS) -> RunningManager:
    manager = Manager(client, name="manager", http=None)
    video_analytics.setup(manager, options=JobOptions(hub_image="hub:1", host_paths=host_paths))
    return RunningManager(manager)


def pod_of_job(host_paths: HostPaths = DEFAULT_HOST_PATHS, **container: Any) -> dict[str, Any]:
    client = FakeClient(kinds=DEFINITIONS)
    create_job(client, f"{URL}:v1", **container)
    with running_manager(client, host_paths):
        eventually(lambda: client.stored("v1", "Pod"))
    return client.stored("v1", "Pod")[0].to_dict()


def test_only_the_download_gets_the_token_and_writes_to_the_cache_of_the_namespace() -> None:
    names = (
        "HF_ENDPOINT",
        "HF_HUB_ETAG_TIMEOUT",
        "https_proxy",
        "SSL_CERT_FILE",
        "HF_HUB_OFFLINE",
        "HF_TOKEN",
        "OTHER",
    )
    spec = pod_of_job(env=[{"name": name, "value": "1"} for name in names])["spec"]
    (download,), (worker,) = spec["initContainers"], spec["containers"]
    assert download["image"] == "hub:1"
    assert [variable["name"] for variable in download["env"]] == [*names[:4], "HF_TOKEN"]
    assert download["env"][-1]["valueFrom"] == {"secretKeyRef": {"name": "chat", "key": "HF_TOKEN"}}
    assert "secretKeyRef" not in str(worker)
    assert {"name": "MODEL_URL", "value": "/downloads/hf/org/model/v1"} in worker["env"]
    assert all(mount["readOnly"] for mount in worker["volumeMounts"])
    cache = spec["volumes"][-1]["hostPath"]["path"]
    assert cache == "/var/lib/pysedna/hub/default"
    assert DEFAULT_HOST_PATHS.check(cache), "a template of another namespace could mount it"


def test_the_cache_is_not_on_the_node_if_no_host_path_is_allowed() -> None:
    assert "hostPath" not in str(pod_of_job(HostPaths(())))


@pytest.mark.parametrize(
    ("code", "reason"), [(10, "ModelNotFound"), (11, "TokenRefused"), (12, "DownloadFailed"), (137, "CrashLoopBackOff")]
)
def test_the_exit_code_of_the_download_is_the_reason_of_the_problem(code: int, reason: str) -> None:
    states = {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": {"exitCode": code}}}
    status = {"phase": "Pending", "initContainerStatuses": [{"name": "hub-download-0", **states}]}
    problem = pod_problem(Object.from_dict({**pod_of_job(), "status": status}))
    assert problem is not None
    assert problem.reason == reason


def test_a_local_controller_does_not_get_the_secret_of_a_hub() -> None:
    assert credential_of(Object.from_dict(make.model("m", URL, credentialName="chat")), FakeClient()) is None


@pytest.mark.slow
def test_workers_on_process_nodes_read_the_model_or_their_job_says_why_not(hub: FakeHub, tmp_path: Path) -> None:
    hub.token = TOKEN
    worker = {
        "command": ["sh", "-c", 'test "`cat $MODEL_URL/weights`" = one'],
        "env": [{"name": "HF_ENDPOINT", "value": hub.url}],
    }
    options = ProcessOptions(directory=tmp_path, allow_root=True)
    with LocalCluster(nodes=["edge"], processes=True, process_options=options) as cluster:
        client = cluster.client
        for definition in DEFINITIONS:
            client.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition").create(definition)
        for namespace, url in {"a": URL, "b": URL, "c": "hf://org/other"}.items():
            client.resource("v1", "Namespace").create({"metadata": {"name": namespace}})
            create_job(client, url, namespace, **worker)
        jobs = client.resource(API_VERSION, "VideoAnalyticsJob")
        with running_manager(client):
            for key in ("a/chat", "b/chat"):
                jobs.wait_until(key, lambda job: job and (job.get("status") or {}).get("succeeded"), 60)
            missing = jobs.wait_until("c/chat", lambda job: job and "get hf://org/other" in str(job.to_dict()), 60)
    assert missing is not None
    assert "ModelNotFound" in [condition.get("reason") for condition in missing["status"]["conditions"]]
    assert hub.downloads.count("weights") == 2, "namespaces do not share a cache"
