"""The checks that users add to a manager."""

import pytest
import urllib3

from pysedna.controller import Manager
from pysedna.testing import FakeClient
from tests.support.managers import RunningManager
from tests.support.waiting import eventually


@pytest.mark.parametrize(
    ("method", "failing", "passing"),
    [("add_health_check", "healthz", "readyz"), ("add_ready_check", "readyz", "healthz")],
)
def test_a_check_that_raises_fails_only_its_endpoint(method: str, failing: str, passing: str) -> None:
    def check() -> None:
        raise OSError("full")

    manager = Manager(FakeClient(), name="m")
    getattr(manager, method)("disk", check)
    with RunningManager(manager), urllib3.PoolManager() as pool:
        address = eventually(lambda: manager.http_address)
        eventually(lambda: pool.request("GET", f"http://{address}/{passing}").status == 200)
        response = pool.request("GET", f"http://{address}/{failing}")
    assert response.status == 500
    assert b"[-]disk" in response.data
