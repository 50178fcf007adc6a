"""Workers on nodes without a local controller report to the manager."""

import json
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

from pysedna.sedna.edge import Key
from pysedna.sedna.edge.errors import BadFrame
from pysedna.sedna.edge.frames import Report, worker_report
from pysedna.sedna.edge.identity import NodeTokens
from tests.sedna.edge.running_edge import StartEdge

SERVICE: dict[str, Any] = {
    "name": "edgeworker-helmets",
    "namespace": "ns",
    "ownerName": "helmets",
    "ownerKind": "jointinferenceservice",
    "kind": "inference",
    "status": "running",
    "ownerInfo": {"inferenceNumber": 7},
}
COUNTERS = {"phase": "inference", "status": "running", "output": {"models": None, "ownerInfo": {"inferenceNumber": 7}}}


def body(**changes: Any) -> bytes:
    return json.dumps({**SERVICE, **changes}).encode()


@pytest.mark.parametrize(
    ("sent", "owner"),
    [
        (body(), Key("jointinferenceservice", "ns", "helmets")),
        (body(ownerKind="JointInferenceService"), Key("jointinferenceservice", "ns", "helmets")),
        (body(name="trainworker-a-1-2", ownerKind="default"), Key("federatedlearningjob", "ns", "a-1")),
    ],
)
def test_the_owner_of_a_worker_follows_from_its_report(sent: bytes, owner: Key) -> None:
    assert worker_report(sent) == Report(owner, COUNTERS)


@pytest.mark.parametrize(
    ("sent", "complaint"),
    [
        (b"{", "the report is not JSON"),
        (b"[]", "expected a JSON object, got list"),
        (body(namespace=""), "expected a string for namespace, got ''"),
        (body(ownerName=None), "expected a string for ownerName, got None"),
    ],
)
def test_a_report_without_an_owner_is_rejected(sent: bytes, complaint: str) -> None:
    with pytest.raises(BadFrame, match=complaint):
        worker_report(sent)


def post(url: str, content: bytes, content_type: str = "application/json") -> int:
    request = Request(f"{url}/sedna/workers/edgeworker-helmets/info", content, {"Content-Type": content_type})
    try:
        with urlopen(request) as response:
            return int(response.status)
    except HTTPError as error:
        with error:
            return error.code


def test_a_server_without_authentication_accepts_worker_reports(start_edge: StartEdge) -> None:
    edge = start_edge()
    assert [post(edge.url, body()), post(edge.url, b"{"), post(edge.url, body(), "text/plain")] == [200, 400, 415]
    assert edge.reports(1) == [Report(Key("jointinferenceservice", "ns", "helmets"), COUNTERS)]
    edge.full.set()
    assert post(edge.url, body()) == 503


def test_a_server_with_authentication_rejects_worker_reports(start_edge: StartEdge) -> None:
    assert post(start_edge(identity=NodeTokens({"edge-1": "secret"})).url, body()) == 403
