"""A Model with an `oci` URL is an image volume. It rolls out like any other Model."""

import json
from dataclasses import replace
from typing import Any

import pytest

from pysedna.sedna.jobs.children.model_images import reference_of
from tests.sedna.jobs import make, world
from tests.sedna.jobs.rollouts.fleet import Fleet

REGISTRY, DIGEST = "example.com:5000/models/", "sha256:" + "0" * 64


def ship(fleet: Fleet, name: str, **spec: Any) -> None:
    fleet.cluster.patch(world.MODEL, "little", {"spec": {"url": f"oci://{REGISTRY}{name}", **spec}})


def image_of(pod: Any) -> str:
    references = (each["image"]["reference"] for each in pod["spec"].get("volumes", ()) if "image" in each)
    return str(next(references, "").removeprefix(REGISTRY))


def images(fleet: Fleet) -> list[str]:
    return [image_of(pod) for _, pod in sorted(fleet.workers().items())]


def with_image(sites: int, **spec: Any) -> Fleet:
    fleet = Fleet(sites)
    ship(fleet, "little:1", **spec)
    fleet.until(lambda: images(fleet) == ["little:1"] * sites and fleet.rollout() == f"{sites}/{sites} Complete")
    return fleet


@pytest.mark.parametrize("reference", ["little", "a.io/b/little:1.0", f"A.io:5000/little@{DIGEST}", f"b/c:V1@{DIGEST}"])
def test_the_reference_of_an_image_is_its_url_without_the_scheme(reference: str) -> None:
    assert reference_of(f"oci://{reference}") == reference


@pytest.mark.parametrize(
    "url", ["oci://", "oci:little", "oci://a.io/Little", "oci://a.io/b/", "oci://a.io/b c", "oci://me:pw@a.io/b"]
)
def test_a_malformed_url_is_reported_and_the_old_worker_stays(url: str) -> None:
    fleet = Fleet(1)
    fleet.cluster.patch(world.MODEL, "little", {"spec": {"url": url}})
    fleet.pass_time(30)
    assert "oci://REGISTRY/NAME:TAG" in fleet.condition("Ready")["message"]
    assert fleet.serving() == {0: "v1"}


def test_the_worker_reads_the_image_at_its_model_url_without_a_downloader_or_a_host_path() -> None:
    spec = with_image(1).workers()["edge-0"]["spec"]
    [volume], [container] = spec["volumes"], spec["containers"]
    [mount] = container["volumeMounts"]
    assert volume["image"]["reference"] == f"{REGISTRY}little:1"
    assert {"name": "MODEL_URL", "value": mount["mountPath"]} in container["env"]
    assert "initContainers" not in spec


def test_the_secret_of_the_model_is_the_login_of_the_worker_and_of_its_download_pod() -> None:
    fleet = with_image(1)
    fleet.cluster.create(make.secret("login"))
    ship(fleet, "little:2", credentialName="login")
    fleet.until(lambda: "little:2" in map(image_of, fleet.cluster.all(world.POD)))
    [download] = [pod for pod in fleet.cluster.all(world.POD) if image_of(pod) == "little:2"]
    assert images(fleet) == ["little:1"]
    fleet.until(lambda: images(fleet) == ["little:2"])
    for pod in (download, fleet.workers()["edge-0"]):
        assert pod["spec"]["imagePullSecrets"] == [{"name": "login"}]


def test_an_image_that_cannot_be_pulled_replaces_no_worker() -> None:
    fleet = with_image(2)
    before = fleet.workers()
    ship(fleet, "missing:2")
    fleet.pass_time(100)
    assert fleet.workers() == before
    assert "ImagePullBackOff" in fleet.site(0)["message"]


def test_a_container_runtime_without_image_volumes_is_named_and_keeps_its_worker() -> None:
    fleet = Fleet(1)
    fleet.cluster.offline.add("edge-0")
    ship(fleet, "little:1")
    fleet.until(lambda: "little:1" in map(image_of, fleet.cluster.all(world.POD)))
    [download] = [pod["metadata"]["name"] for pod in fleet.cluster.all(world.POD) if image_of(pod)]
    waiting = {"reason": "CreateContainerError", "message": 'failed to generate spec: failed to mkdir "": no such file'}
    status = {"startTime": "2001-09-09T01:46:40Z", "containerStatuses": [{"name": "a", "state": {"waiting": waiting}}]}
    fleet.cluster.patch(world.POD, download, {"status": status}, subresource="status")
    fleet.pass_time(30)
    assert (fleet.serving(), fleet.site(0)["reason"]) == ({0: "v1"}, "ImageVolumesUnsupported")


def test_an_image_that_crashes_is_tried_at_one_site_which_goes_back() -> None:
    fleet = with_image(3)
    others = [fleet.workers()[f"edge-{index}"] for index in (1, 2)]
    ship(fleet, "crash:2")
    fleet.until(lambda: fleet.rollout() == "0/3 Halted")
    fleet.pass_time(30)
    assert images(fleet) == ["little:1"] * 3
    assert [fleet.workers()[f"edge-{index}"] for index in (1, 2)] == others


@pytest.mark.parametrize("is_new", [True, False], ids=["a new job", "an edit"])
def test_a_cluster_that_drops_image_volumes_gets_no_worker_without_its_model(is_new: bool) -> None:
    def call(request: Any, timeout: Any) -> bytes:
        if request.info.kind == "Pod" and b'"reference"' in (request.body or b""):
            pod = json.loads(request.body)
            pod["spec"]["volumes"] = [{"name": each["name"], "emptyDir": {}} for each in pod["spec"]["volumes"]]
            request = replace(request, body=json.dumps(pod).encode())
        return original(request, timeout)

    fleet = Fleet(0 if is_new else 1)
    original, before = fleet.manager.client.call, fleet.workers()
    fleet.manager.client.call = call
    ship(fleet, "little:1")
    if is_new:
        fleet.add_site(0)
    fleet.pass_time(30)
    assert (fleet.workers(), fleet.site(0)["reason"]) == (before, "ImageVolumesUnsupported")
    fleet.manager.client.call = original
    fleet.until(lambda: images(fleet) == ["little:1"], 400)
