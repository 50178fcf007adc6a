"""What the probes, the caches and the failed requests of a member cluster say about it."""

from types import SimpleNamespace

import pytest

from informers import (
    ApiError,
    ConfigError,
    ConnectionRefused,
    ConnectionReset,
    Object,
    RequestTimeout,
    TlsError,
    UnauthorizedError,
)
from pysedna.controller.clusters import health
from pysedna.controller.clusters.member import Member
from tests.controller.clusters.hubs import secret


def test_a_hang_is_reported_within_30_seconds_but_not_before_a_second_connection_had_its_chance():
    assert health.INTERVAL + health.PROBE_TIMEOUT + health.PAUSE < health.PATIENCE < 30


def test_the_pause_after_a_failed_attempt_doubles_up_to_a_limit():
    def connect(secret):
        raise ConfigError("the Secret has no kubeconfig")

    member, pauses = Member(Object.from_dict(secret()), connect, lambda member: None), []
    for _ in range(5):
        member.run()
        pauses.append(member.next_pause())
    assert pauses == [5, 10, 20, 25, 25]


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
    assert health.reason_of(error) == health.Reason(cause, text)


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
    assert problem == (cause and health.Reason(cause, "cannot watch Pod: no"))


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
