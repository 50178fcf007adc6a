"""When containers are probed, what the results mean, and what process nodes refuse."""

import http.server
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from pysedna.testing.cluster.errors import CreateContainerError
from pysedna.testing.cluster.processes.launching import check_supported
from pysedna.testing.cluster.processes.prober import attempt
from pysedna.testing.cluster.processes.probes import (
    LIVENESS,
    READINESS,
    STARTUP,
    ProbeResults,
    active,
    decides,
    first,
    period_of,
    port_number,
    record_result,
)
from pysedna.testing.cluster.processes.runs import ContainerRun

RUN = ContainerRun(started=100.0, has_started=False, ready=False)
ALL = {STARTUP: {}, READINESS: {}, LIVENESS: {}}


@pytest.mark.parametrize(
    ("run", "expected"),
    [
        (ContainerRun(), []),
        (RUN, [STARTUP]),
        (replace(RUN, has_started=True), [READINESS, LIVENESS]),
        (replace(RUN, ended=101.0), []),
    ],
)
def test_other_probes_wait_for_the_startup_probe(run: ContainerRun, expected: list[str]) -> None:
    assert [*active(ALL, run)] == expected


def test_a_probe_decides_after_enough_equal_results() -> None:
    probe, tally, decisions = {"failureThreshold": 2, "successThreshold": 1}, first({"initialDelaySeconds": 5}, RUN), []
    assert tally.due == 105.0
    for succeeded in (False, True, False, False):
        tally = record_result(tally, succeeded, 105.0, 10.0)
        decisions.append(decides(tally, probe))
    assert decisions == [False, True, False, True]
    assert tally == ProbeResults(115.0, succeeded=False, count=2)


def test_a_container_that_is_not_ready_is_tried_each_second() -> None:
    assert period_of(READINESS, {}, RUN) == 1.0
    assert period_of(READINESS, {"periodSeconds": 20}, replace(RUN, ready=True)) == 20.0
    assert period_of(STARTUP, {}, RUN) == 10.0


def test_a_port_has_a_number_or_a_name() -> None:
    container = {"ports": [{"name": "web", "containerPort": 8080}]}
    assert [port_number(container, port) for port in (80, "81", "web")] == [80, 81, 8080]


@pytest.fixture
def server() -> Iterator[int]:
    """The port of an HTTP server that answers 200 to /ok, and 501 to other requests."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200 if self.path == "/ok" else 501)
            self.end_headers()

        def log_message(self, *_: Any) -> None:
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as found:
        thread = threading.Thread(target=found.serve_forever, name="probed")
        thread.start()
        yield found.server_address[1]
        found.shutdown()
        thread.join()


@pytest.mark.parametrize(
    ("probe", "problem"),
    [
        ({"httpGet": {"port": "web", "path": "/ok"}}, ""),
        ({"httpGet": {"port": "web"}}, "HTTP probe failed with statuscode: 501"),
        ({"tcpSocket": {"port": "web"}}, ""),
        ({"tcpSocket": {"port": 1}}, "[Errno 111] Connection refused"),
        ({"tcpSocket": {"port": "other"}}, "invalid literal for int() with base 10: 'other'"),
    ],
)
def test_a_failed_attempt_has_a_reason(server: int, probe: dict[str, Any], problem: str) -> None:
    container = {"ports": [{"name": "web", "containerPort": server}]}
    assert attempt({**probe, "timeoutSeconds": 30}, container, "127.0.0.1", Path()) == problem


@pytest.mark.parametrize(
    ("container", "message"),
    [
        (
            {"securityContext": {"runAsUser": 5}},
            "runAsUser 5: process nodes run everything as",
        ),
        ({"securityContext": {"runAsNonRoot": True}}, "runAsNonRoot: "),
        ({"securityContext": {"privileged": True}}, "process nodes do not support privileged containers"),
        ({"securityContext": {"readOnlyRootFilesystem": True}}, "process nodes do not"),
        (
            {"securityContext": {"capabilities": {"add": ["SYS_TIME"]}}},
            "process nodes cannot add capabilities, got SYS",
        ),
        ({"livenessProbe": {"grpc": {"port": 1}}}, "livenessProbe: process nodes do not support grpc"),
    ],
)
def test_settings_that_a_process_cannot_support_are_refused(container: dict[str, Any], message: str) -> None:
    with pytest.raises(CreateContainerError) as refusal:
        check_supported({"spec": {}}, container, uid=0)
    assert str(refusal.value).startswith(message)


def test_settings_without_effect_are_accepted() -> None:
    context = {"runAsUser": 0, "privileged": False, "capabilities": {"drop": ["ALL"]}}
    check_supported({"spec": {"securityContext": {"fsGroup": 5}}}, {"securityContext": context}, uid=0)
