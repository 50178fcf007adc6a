"""The figures of the failover benchmark count the right things, and a scene that did not take place is an error."""

import json
import math
from unittest.mock import Mock

import failover
import pytest
from audit import Request, parse
from edits import Version, worst_delay
from programs import Program, Programs
from setting import Setting


def request(verb: str, query: str = "", status: int | None = 200, *, is_complete: bool = False) -> Request:
    return Request("id", "user", verb, f"/api/v1/secrets?{query}", status, is_complete)


@pytest.mark.parametrize(
    ("results", "delay"),
    [
        pytest.param([("a", 2, 11), ("b", 2, 16), ("a", 3, 21)], 4, id="each edit has its own result"),
        pytest.param([("b", 2, 13), ("a", 3, 30)], 20, id="one result includes two edits"),
        pytest.param([("a", 2, 11), ("b", 2, 13), ("a", 3, 21), ("b", 2, 90)], 1, id="a result is repeated"),
        pytest.param([("b", 1, 13), ("a", 3, 21)], math.inf, id="an older generation is no result"),
    ],
)
def test_an_edit_waits_for_the_first_result_that_includes_it(results: list[tuple[str, int, int]], delay: float) -> None:
    edits = [Version("a", 2, 10), Version("b", 2, 12), Version("a", 3, 20)]
    assert worst_delay(edits, [Version(*result) for result in results]) == delay


@pytest.mark.parametrize(
    ("sent", "counts"),
    [
        pytest.param(request("list", "limit=500"), True, id="first page"),
        pytest.param(request("list", "limit=500&continue=abc"), False, id="second page"),
        pytest.param(request("list", "limit=1"), False, id="probe of the version"),
        pytest.param(request("list", status=429), False, id="rejected list"),
        pytest.param(request("watch", "resourceVersion=7&sendInitialEvents=true"), True, id="streamed list"),
        pytest.param(request("watch", "resourceVersion="), True, id="watch that starts with all objects"),
        pytest.param(request("watch", "resourceVersion=7"), False, id="resumed watch"),
        pytest.param(request("get"), False, id="one object"),
    ],
)
def test_only_a_response_with_all_objects_is_a_relist(sent: Request, counts: bool) -> None:
    assert sent.is_full_list is counts


def test_the_audit_log_shows_each_request_once_in_its_latest_complete_line() -> None:
    watch = {"auditID": "id", "user": {"username": "user"}, "verb": "watch", "requestURI": "/api/v1/secrets?"}
    stages = [{"stage": stage, "responseStatus": {"code": 200}} for stage in ("ResponseStarted", "ResponseComplete")]
    log = "".join(json.dumps(watch | stage) + "\n" for stage in ({"stage": "RequestReceived"}, *stages))
    assert parse(log[:-10]) == [request("watch")]
    assert parse(log) == [request("watch", is_complete=True)]


@pytest.mark.parametrize("statuses", [[], [None], [429, 200]])
def test_an_operator_must_get_429s_and_nothing_else(statuses: list[int | None]) -> None:
    failover.check_rejected("ours", [request("patch", status=429), request("patch", status=None)])
    with pytest.raises(RuntimeError, match="ours: expected only responses with status 429"):
        failover.check_rejected("ours", [request("patch", status=status) for status in statuses])


@pytest.mark.parametrize(("here", "elsewhere"), [(0, 0), (0, 3), (2, 0), (3, 1)])
def test_all_watches_of_an_operator_must_be_at_the_server_that_fails(here: int, elsewhere: int) -> None:
    watch, ended = request("watch"), request("watch", is_complete=True)
    failover.check_watches("ours", {"a": [watch] * 3, "b": [ended]}, "a")
    with pytest.raises(RuntimeError, match="ours: expected 3 open watches, all at a"):
        failover.check_watches("ours", {"a": [ended, *[watch] * here], "b": [watch] * elsewhere}, "a")


def test_nothing_is_measured_without_haproxy() -> None:
    programs = Programs(haproxy=Program(problem="haproxy is not installed"))
    table = failover.compare(Setting(Mock(), programs, rounds=1, quick=True))
    assert "- pysedna: **not measured**, haproxy is not installed" in table.markdown()
    assert not table.failed
