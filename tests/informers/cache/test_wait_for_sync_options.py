"""Every `wait_for_sync` takes the same options, and they mean the same."""

from functools import partial

import pytest

from informers import (
    ForbiddenError,
    ServiceUnavailableError,
    SharedInformerFactory,
    SyncError,
    SyncTimeout,
    wait_for_sync,
)
from pysedna.testing import FakeClient
from tests.support.waiting import TIMEOUT


@pytest.fixture
def client():
    return FakeClient()


@pytest.fixture(params=["informer", "factory", "registration", "function"])
def wait(request, client):
    """A function that starts an informer of Secrets, and then calls one of the functions `wait_for_sync`."""
    factory = SharedInformerFactory(client)
    informer = factory.informer("v1", "Secret")
    handler = informer.add_event_handler(on_event=lambda event: None)
    owners = {"informer": informer, "factory": factory, "registration": handler}
    function = owners[request.param].wait_for_sync if request.param in owners else partial(wait_for_sync, handler)

    def start_and_wait(**options):
        factory.start()
        function(**options)

    yield start_and_wait
    factory.stop()


def test_a_wait_with_fail_fast_ends_when_the_cache_has_synced(wait):
    wait(timeout=TIMEOUT, fail_fast=True)


def test_fail_fast_reports_an_error_that_someone_has_to_fix(client, wait):
    client.fail_next("list", "Secret", ForbiddenError("no permission"), times=10**6)
    with pytest.raises(SyncError, match=r"cannot sync: .*no permission") as raised:
        wait(fail_fast=True)
    assert not isinstance(raised.value, SyncTimeout)


@pytest.mark.parametrize(
    ("error", "fail_fast"), [(ForbiddenError("no permission"), False), (ServiceUnavailableError("starting"), True)]
)
def test_other_errors_last_until_the_timeout(client, wait, error, fail_fast):
    client.fail_next("list", "Secret", error, times=10**6)
    with pytest.raises(SyncTimeout, match=r"within 0\.05 s"):
        wait(timeout=0.05, fail_fast=fail_fast)


def test_fail_fast_does_not_wait_for_another_informer_that_is_slow(client, monkeypatch):
    monkeypatch.setattr("informers.cache.wait_for_sync.LOG_INTERVAL", 3600.0)
    client.fail_next("list", "Pod", ServiceUnavailableError("starting"), times=10**6)
    client.fail_next("list", "Secret", ForbiddenError("no permission"), times=10**6)
    with SharedInformerFactory(client) as factory:
        factory.informer("v1", "Pod")
        factory.informer("v1", "Secret")
        with pytest.raises(SyncError, match="no permission"):
            factory.wait_for_sync(fail_fast=True)
