"""The module for workers: settings, reports and counters. scenarios/test_worker_module.py has the real peer."""

import ast
import json
import os
import re
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from queue import Queue
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest

from pysedna.sedna import worker
from pysedna.sedna.edge import Key
from pysedna.sedna.edge.frames import worker_report
from pysedna.sedna.edge.reports import status_change
from pysedna.sedna.worker import InferenceCounters, Reporter, SettingError, settings

PATIENCE = 60


class Peer(HTTPServer):
    """Answers with `codes` and then with 200, while `answering` is set. The code 0 closes the connection."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.codes: list[int] = []
        self.received: Queue[dict[str, Any]] = Queue()
        self.accepted: list[dict[str, Any]] = []
        self.answering = threading.Event()
        self.answering.set()


class Handler(BaseHTTPRequestHandler):
    server: Peer

    def do_POST(self) -> None:
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.received.put(message)
        self.server.answering.wait(PATIENCE)
        code = self.server.codes.pop(0) if self.server.codes else 200
        if code == 200:
            self.server.accepted.append(message)
        if code:
            self.send_response(code)
            self.end_headers()


@pytest.fixture
def peer(monkeypatch: pytest.MonkeyPatch) -> Iterator[Peer]:
    with Peer() as peer:
        variables = {"NAMESPACE": "ns", "JOB_NAME": "job", "SERVICE_NAME": "service", "WORKER_NAME": "worker"}
        variables |= {"LC_SERVER": f"http://127.0.0.1:{peer.server_port}", "DATA_PATH_PREFIX": "/home/data"}
        variables |= {"http_proxy": "http://127.0.0.1:1", "no_proxy": ""}  # reports must not use it
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        threading.Thread(target=peer.serve_forever, args=(0.01,)).start()
        yield peer
        peer.answering.set()
        peer.shutdown()


@pytest.fixture
def reporter(peer: Peer) -> Iterator[Reporter]:
    reporter = Reporter("IncrementalLearningJob", interval=0.001)
    yield reporter
    reporter.close(0)


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("agg_port", "7363", 7363),
        ("model_urls", "/a;/b", ["/a", "/b"]),
        ("hem_parameters", '[{"key":"threshold","value":"0.9"}]', {"threshold": "0.9"}),
        ("hem_parameters", "null", {}),
        ("has_completed_initial_training", "false", False),
        ("kafka_enabled", "true", True),
    ],
)
def test_settings_have_types(monkeypatch: pytest.MonkeyPatch, name: str, text: str, expected: object) -> None:
    monkeypatch.setenv(name.upper(), text)
    assert getattr(settings, name) == expected


def test_an_own_setting_has_the_type_of_its_default(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "environ", {"RATE": "0.5", "SHUFFLE": "False"})
    assert (settings.get("RATE", 1.0), settings.get("SHUFFLE", True), settings.get("EPOCHS", 0)) == (0.5, False, 0)


def test_the_error_for_a_setting_names_its_variable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "environ", {"AGG_PORT": "http"})
    with pytest.raises(SettingError, match="AGG_IP is not set"):
        _ = settings.agg_ip
    with pytest.raises(SettingError, match="AGG_PORT has the malformed value 'http'"):
        _ = settings.agg_port


def test_each_variable_of_a_kind_is_a_setting() -> None:
    page = (Path(__file__).parents[2] / "docs/sedna/workers.md").read_text().partition("## Paths")[0]
    names = re.findall(r"`([A-Z_]+)`", " ".join(re.findall(r"^\| (.*?) \|", page, re.MULTILINE)))
    assert names
    assert {name.lower() for name in names} <= set(dir(settings))


def test_the_worker_on_the_page_reports_its_last_round(peer: Peer, monkeypatch: pytest.MonkeyPatch) -> None:
    page = (Path(__file__).parents[2] / "docs/sedna/workers.md").read_text()
    (program,) = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    monkeypatch.setenv("TRAIN_DATASET_URL", "/home/data/train.txt")
    exec(program, {"__name__": "__main__"})
    assert peer.accepted[-1]["ownerInfo"] == {"currentRound": 3}


@pytest.mark.parametrize("code", [0, 429, 503])
def test_results_are_retried_in_order(peer: Peer, reporter: Reporter, code: int) -> None:
    peer.codes = [code] * 3
    reporter.completed("train")
    reporter.failed("eval")
    assert reporter.close()
    assert [(each["kind"], each["status"]) for each in peer.accepted] == [("train", "completed"), ("eval", "failed")]


def test_a_rejected_result_does_not_hold_up_the_next(peer: Peer, reporter: Reporter) -> None:
    peer.codes = [400]
    reporter.completed("train")
    reporter.completed("eval")
    assert not reporter.close()
    assert [each["kind"] for each in peer.accepted] == ["eval"]


def test_while_the_peer_hangs_progress_is_replaced_and_results_are_kept(peer: Peer, reporter: Reporter) -> None:
    peer.answering.clear()
    reporter.round(1)
    peer.received.get(timeout=PATIENCE)
    reporter.completed("train")
    for number in range(2, 201):
        reporter.round(number)
    peer.answering.set()
    assert reporter.close()
    assert [each["ownerInfo"] for each in peer.accepted] == [{"currentRound": 1}, None, {"currentRound": 200}]


def test_only_the_newest_results_wait(peer: Peer, reporter: Reporter) -> None:
    peer.answering.clear()
    reporter.completed("train", {"url": 0})
    peer.received.get(timeout=PATIENCE)
    for number in range(1, 111):
        reporter.completed("train", {"url": number})
    peer.answering.set()
    assert not reporter.close()
    assert [int(each["results"][0]["url"]) for each in peer.accepted] == [0, *range(11, 111)]


def test_close_gives_up_and_says_so(peer: Peer, reporter: Reporter, caplog: pytest.LogCaptureFixture) -> None:
    peer.answering.clear()
    reporter.completed("train")
    assert not reporter.close(0.01)
    assert caplog.messages == ["dropped a result: it was not delivered within 0.01 s"]


def test_a_report_that_cannot_be_built_is_logged_once(
    reporter: Reporter, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    reporter.metrics({"set": {1}})
    monkeypatch.delenv("LC_SERVER")
    reporter.completed("train")
    reporter.completed("train")
    assert caplog.messages == [
        "dropped a report of progress: expected a value that JSON can represent, got {1}",
        "dropped a result: the variable LC_SERVER is not set",
    ]


def test_models_are_reported_with_the_paths_of_the_node_and_plain_numbers(peer: Peer, reporter: Reporter) -> None:
    metrics = {"accuracy": np.array([0.5], np.float32), "loss": float("nan")}
    reporter.completed("eval", {"url": Path("/home/data/out/m"), "metrics": metrics}, {"url": "/home/database/m"})
    reporter.close()
    first = {"url": "/out/m", "metrics": {"accuracy": [0.5], "loss": None}}
    assert peer.accepted[0]["results"] == [first, {"url": "/home/database/m"}]


def test_the_counters_of_all_threads_reach_the_status_in_few_reports(peer: Peer) -> None:
    reporter = Reporter("JointInferenceService", interval=3600)
    counters = InferenceCounters(reporter)
    with ThreadPoolExecutor(4) as pool:
        pool.map(lambda number: counters.count(hard=number < 50, cloud_unreachable=number < 7), range(200))
    reporter.close(PATIENCE)
    assert len(peer.accepted) <= 2
    report = worker_report(json.dumps(peer.accepted[-1]).encode())
    assert report.key == Key("jointinferenceservice", "ns", "service")
    metrics = (status_change("JointInferenceService", {}, report.content, "") or {})["metrics"]
    assert {metric["key"]: metric["value"] for metric in metrics} == {
        "inferenceNumber": "200",
        "hardExampleNumber": "50",
        "uploadCloudRatio": "0.25",
        "cloudUnreachableNumber": "7",
    }


def test_a_copy_of_the_file_runs_alone_and_delivers_its_result_at_exit(peer: Peer, tmp_path: Path) -> None:
    """WORKER_PYTHON can name an older Python."""
    ast.parse(Path(worker.__file__).read_text(), feature_version=(3, 8))
    shutil.copy(worker.__file__, tmp_path / "sedna_worker.py")
    peer.codes = [503, 0]
    code = "import sedna_worker; sedna_worker.Reporter('IncrementalLearningJob', interval=0.05).completed('train')"
    subprocess.run([os.environ.get("WORKER_PYTHON", sys.executable), "-ES", "-c", code], cwd=tmp_path, check=True)
    assert [each["status"] for each in peer.accepted] == ["completed"]


def test_arrays_are_summed_and_an_invalid_count_spoils_no_later_one(
    peer: Peer, caplog: pytest.LogCaptureFixture
) -> None:
    reporter = Reporter("JointInferenceService", interval=3600)
    counters = InferenceCounters(reporter)
    counters.count(hard=np.array([0.3, 0.9, 0.1]) < 0.6)
    for invalid in (None, "1", -1, 0.5, float("nan"), float("inf"), {}, object(), 10**400):
        counters.count(hard=invalid)
    counters.count(np.longdouble(1), hard=np.True_, cloud_unreachable=SimpleNamespace(numpy=lambda: np.array([1])))
    reporter.close(float("inf"))
    assert list(peer.accepted[-1]["ownerInfo"].values()) == [4, 3, 0.75, 1]
    assert len(caplog.messages) == 9


def test_keys_of_any_type_do_not_drop_a_result(peer: Peer, reporter: Reporter) -> None:
    reporter.completed("eval", {"metrics": {"recall": {np.int64(7): np.float32(0.5), (1, 2): 1}}})
    assert reporter.close(PATIENCE)
    assert peer.accepted[0]["results"] == [{"metrics": {"recall": {"7": 0.5, "(1, 2)": 1}}}]
