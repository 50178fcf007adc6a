"""A Model with an `oci` URL is downloaded. It rolls out like any other Model."""

import pytest

from tests.sedna.jobs import make, world
from tests.sedna.jobs.rollouts.fleet import Fleet


@pytest.mark.parametrize(
    "url", ["oci://", "oci:little", "oci://a.io/Little", "oci://a.io/b/", "oci://a.io/b c", "oci://me:pw@a.io/b"]
)
def test_a_malformed_url_is_reported_and_the_old_worker_stays(url: str) -> None:
    fleet = Fleet(1)
    fleet.cluster.patch(world.MODEL, "little", {"spec": {"url": url}})
    fleet.pass_time(30)
    assert "oci://REGISTRY/NAME:TAG" in fleet.condition("Ready")["message"]
    assert fleet.serving() == {0: "v1"}


def test_the_worker_gets_the_files_and_only_the_download_gets_the_login() -> None:
    fleet, url = Fleet(1), "oci://example.com/models/little:1"
    fleet.cluster.create(make.secret("login"))
    fleet.cluster.patch(world.MODEL, "little", {"spec": {"url": url, "credentialName": "login"}})
    fleet.until(lambda: fleet.serving() == {0: url})
    spec = fleet.workers()["edge-0"]["spec"]
    [download], [worker] = spec["initContainers"], spec["containers"]
    assert {"name": "MODEL_URL", "value": "/downloads/oci/example.com/models/little/1"} in worker["env"]
    assert [".dockerconfigjson" in str(each) for each in (download, worker)] == [True, False]
