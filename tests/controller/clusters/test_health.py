"""What the probes, the caches and the failed requests of a member cluster say about it."""

from types import SimpleNamespace

import pytest

from informers import (
    ApiError,
    ConfigError,
    ConnectionRefused,
    ConnectionReset,
    RequestTimeout,
    TlsError,
    UnauthorizedError,
)
from pysedna.controller.clusters import health


@pytest.mark.parametrize(("first", "timeout"), [(0.01, 4), (2, 4), (3, 6), (9, 7)])
def test_a_member_that_is_far_away_gets_more_time_for_its_probes(first, timeout):
    assert health.probe_timeout(first) == timeout


def test_a_hang_is_reported_within_30_seconds_but_not_before_a_second_connection_had_its_chance():
    assert health.INTERVAL + health.probe_timeout(health.CONNECT_TIMEOUT) + health.PAUSE < health.PATIENCE < 30


@pytest.mark.parametrize(
    ("cpu_seconds", "failing", "pause"), [(0.005, 1, 5), (0.005, 100, 5), (0.005, 400, 20), (1.5, 1, 15), (1.5, 9, 25)]
)
def test_many_or_expensive_failures_are_repeated_less_often(cpu_seconds, failing, pause):
    assert health.retry_pause(cpu_seconds, failing) == pytest.approx(pause)


@pytest.mark.parametrize(
    ("error", "cause", "text"),
    [
        (RequestTimeout("timed out in the handshake"), "server", "the API server does not answer"),
        (ApiError("[+]ping ok", status=500), "server", "the API server is not healthy (status 500)"),
        (ConnectionRefused("a: refused"), "server", "a: refused"),
        (UnauthorizedError("Unauthorized"), "login", "the API server rejects the credentials (401 Unauthorized)"),
        (
            ApiError("id 7", status=403),
            "login",
            "the server does not know these credentials or this cluster (status 403)",
        ),
        (TlsError("a: unknown authority"), "certificate", "a: unknown authority"),
        (ConfigError("not a kubeconfig"), "connect", "not a kubeconfig"),
    ],
)
def test_failures_that_need_the_same_repair_have_the_same_cause(error, cause, text):
    assert health.reason_of(error) == (cause, text)


@pytest.mark.parametrize(
    ("failure", "age", "cause"),
    [
        ("", None, None),
        ("throttled", 3, None),
        ("throttled", 11, "server"),
        ("forbidden", 0, "forbidden"),
        ("not found", 0, "not found"),
        ("over limit", 0, "over limit"),
    ],
)
def test_a_cache_is_distrusted_only_if_its_failure_needs_help_or_lasts(failure, age, cause):
    problem = health.cache_problem("Pod", [SimpleNamespace(failure=failure, failing_age=age, last_error="no")])
    assert problem == (cause and (cause, "cannot watch Pod: no"))


@pytest.mark.parametrize(
    ("error", "seconds", "has_hung"),
    [
        (RequestTimeout("timed out"), 30, True),
        (ApiError("failed calling webhook", status=500), 10, True),
        (ApiError("failed calling webhook: connection refused", status=500), 0.01, False),
        (RequestTimeout("the rate limit would delay the request"), 0, False),
        (ApiError("denied by a slow webhook", status=403), 10, False),
        (ConnectionReset("lost"), 10, False),
    ],
)
def test_a_request_has_hung_if_it_took_long_and_got_no_verdict(error, seconds, has_hung):
    assert health.has_hung(error, seconds) is has_hung
