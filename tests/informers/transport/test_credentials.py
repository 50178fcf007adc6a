"""When a configuration is loaded again: regularly, and after failures, but not for each of them."""

import threading
import time

import pytest

from informers.errors import ConfigError, ConnectionRefused, TlsError, UnauthorizedError
from informers.transport.config.credentials import Credentials
from informers.transport.config.endpoint import Endpoint
from informers.transport.dialer import Server
from informers.transport.pool import Pool

REFUSED = UnauthorizedError("who are you", status=401)
UNREACHABLE = ConnectionRefused("connection refused")
UNTRUSTED = TlsError("the certificate is not accepted")


@pytest.fixture(autouse=True)
def patient(monkeypatch):
    """Requests wait for a configuration that is due, however busy the machine."""
    monkeypatch.setattr("informers.transport.config.credentials._RELOAD_WAIT", 30.0)


class Tokens:
    """A source that gives one token after the other, the last one for ever; an error is raised."""

    def __init__(self, *tokens: str | Exception, expires_after: float = 3600.0) -> None:
        self.tokens = [*tokens]
        self.loads = 0
        self._expires_after = expires_after
        self._pool = Pool(Server("http://server"))

    def load(self, previous=None, failure=None) -> Endpoint:
        self.loads += 1
        token = self.tokens.pop(0) if len(self.tokens) > 1 else self.tokens[0]
        if isinstance(token, Exception):
            raise token
        expires = time.monotonic() + self._expires_after
        return Endpoint("http://server", self._pool, {"Authorization": token}.copy, expires)


def token(credentials: Credentials) -> str:
    return credentials.current(10).headers()["Authorization"]


def test_a_request_is_retried_only_if_the_reloaded_credentials_differ():
    for source, changed in ((Tokens("a", "b"), True), (Tokens("a", "a"), False)):
        credentials = Credentials(source)
        assert credentials.renew(credentials.endpoint, REFUSED, 10) is changed


def test_repeated_failures_reload_the_credentials_once():
    source = Tokens("a")
    credentials = Credentials(source)
    for _ in range(10):
        credentials.renew(credentials.endpoint, UNREACHABLE, 10)
    assert source.loads == 2


def test_a_different_kind_of_failure_reloads_the_credentials_again():
    """A server that comes back with other certificates is first not there, and then not trusted."""
    source = Tokens("a", "a", "b")
    credentials = Credentials(source)
    assert not credentials.renew(credentials.endpoint, UNREACHABLE, 10)
    assert credentials.renew(credentials.endpoint, UNTRUSTED, 10)


def test_a_request_that_failed_with_old_credentials_takes_those_that_were_loaded_since():
    source = Tokens("a", "b")
    credentials = Credentials(source)
    old = credentials.endpoint
    assert credentials.renew(old, REFUSED, 10)
    assert credentials.renew(old, REFUSED, 10)
    assert source.loads == 2


def test_an_expired_configuration_is_loaded_before_the_request():
    credentials = Credentials(Tokens("a", "b", expires_after=0))
    assert token(credentials) == "b"


def test_a_request_does_not_wait_for_a_slow_plugin_while_the_old_credential_may_be_good(monkeypatch):
    monkeypatch.setattr("informers.transport.config.credentials._RELOAD_WAIT", 0.01)
    finish = threading.Event()

    class Slow(Tokens):
        def load(self, previous=None, failure=None) -> Endpoint:
            assert previous is None or finish.wait(30)
            return super().load(previous, failure)

    credentials = Credentials(Slow("a", "b", expires_after=0))
    assert credentials.current(None).headers() == {"Authorization": "a"}
    refused = credentials.endpoint
    threading.Timer(0.05, finish.set).start()
    assert credentials.renew(refused, REFUSED, None), "a refused one waits for what is being loaded"
    assert credentials.endpoint.headers() == {"Authorization": "b"}


def test_a_configuration_that_cannot_be_loaded_leaves_the_old_one_and_is_tried_again_later(caplog):
    source = Tokens("a", ConfigError("half a file"), expires_after=0)
    credentials = Credentials(source)
    assert [token(credentials) for _ in range(3)] == ["a", "a", "a"]
    assert source.loads == 2
    with pytest.raises(ConfigError, match="half a file"):
        credentials.renew(credentials.endpoint, REFUSED, 10)
    assert caplog.text.count("half a file") == 1, "said once"


def test_a_configuration_is_used_once_it_can_be_loaded_again(monkeypatch):
    monkeypatch.setattr("informers.transport.config.credentials._PAUSE", 0.0)
    credentials = Credentials(Tokens("a", ConfigError("half a file"), "b", expires_after=0))
    assert [token(credentials) for _ in range(2)] == ["a", "b"]
