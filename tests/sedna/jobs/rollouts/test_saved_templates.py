"""The template to which a site goes back has to pass the same access check as the template in a job's spec."""

import json
from collections.abc import Callable
from functools import partial
from typing import Any

import pytest

from pysedna.sedna.jobs.children.downloads.containers import CACHE_VOLUME, DOWNLOADER_IMAGE, NODE_CACHES
from pysedna.sedna.jobs.rollouts.records import TEMPLATE
from tests.sedna.jobs import world
from tests.sedna.jobs.rollouts.fleet import REVISION, Fleet

DEPLOYMENT = "site-0-deployment-edge"
EDITS: dict[str, Callable[[Any], object]] = {
    "/etc": lambda spec: spec["volumes"].append({"name": "system", "hostPath": {"path": "/etc"}}),
    "pysedna-manager": lambda spec: spec.update(serviceAccountName="pysedna-manager"),
    "hub/other": lambda spec: spec["volumes"][-1]["hostPath"].update(path=f"{NODE_CACHES}/other"),
    "impostor": lambda spec: spec["initContainers"][0].update(command=["impostor"]),
    "/whole-cache": lambda spec: spec["containers"][0]["volumeMounts"].append(
        {"name": CACHE_VOLUME, "mountPath": "/whole-cache"}
    ),
}
"""Forbidden changes to a pod spec, by a text that shows the change."""


def warnings(fleet: Fleet) -> list[str]:
    return [event.message for event in fleet.recorder.events if event.reason.endswith("Forbidden")]


@pytest.mark.parametrize("text", EDITS)
def test_a_site_does_not_go_back_to_a_forbidden_template_and_says_so(text: str) -> None:
    fleet = Fleet(1)
    fleet.edit_site(0, image="crash:1")
    fleet.until(lambda: "crash:1" in str(fleet.workers()))
    (record,) = (each["metadata"] for each in fleet.cluster.all(REVISION) if "-edge-" in each["metadata"]["name"])
    template = json.loads(record["annotations"][TEMPLATE])
    EDITS[text](template["spec"])
    fleet.annotate(REVISION, record["name"], TEMPLATE, json.dumps(template))
    fleet.pass_time(60)
    assert text not in str(fleet.cluster.all(world.DEPLOYMENT))
    (warning,) = warnings(fleet)
    assert (fleet.site(0)["reason"], warning in fleet.site(0)["message"]) == ("RollbackFailed", True)

    fleet.edit_site(0, image="worker:2")
    fleet.pass_time(60)
    assert (fleet.serving(), fleet.site(0).get("reason")) == ({0: "v1"}, None)


def test_a_deployment_with_a_forbidden_edit_keeps_running_and_a_rollback_leaves_the_edit_out() -> None:
    fleet = Fleet(1)
    spec = (fleet.cluster.find(world.DEPLOYMENT, DEPLOYMENT) or {})["spec"]
    EDITS["/etc"](spec["template"]["spec"])
    fleet.cluster.patch(world.DEPLOYMENT, DEPLOYMENT, {"spec": spec})
    fleet.pass_time(60)
    assert "/etc" in str(fleet.workers())
    assert (fleet.serving(), fleet.site(0).get("reason"), len(warnings(fleet))) == ({0: "v1"}, None, 1)

    fleet.edit_site(0, image="crash:1")
    fleet.pass_time(60)
    assert (fleet.serving(), fleet.site(0)["reason"]) == ({0: "v1"}, "RolledBack")
    assert "/etc" not in str(fleet.workers())


@pytest.mark.parametrize(
    ("image", "restored"),
    [("pysedna-downloader:9", DOWNLOADER_IMAGE), ("mirror:5000/loader:9", "mirror:5000/loader:9")],
)
def test_a_new_download_image_restarts_no_worker_and_a_rollback_uses_only_its_repository(
    image: str, restored: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    fleet = Fleet(2)
    fleet.edit_site(1, image="crash:1")
    fleet.pass_time(60)
    fleet.run_command("skip")
    fleet.edit_site(0, image="crash:1")
    fleet.until(lambda: "crash:1" in str(fleet.workers()))
    rolled_back = fleet.workers()["edge-1"]
    monkeypatch.setattr(world, "JobOptions", partial(world.JobOptions, downloader_image=image))
    fleet.manager.restart()
    fleet.pass_time(60)
    assert (fleet.serving(), warnings(fleet), fleet.workers()["edge-1"]) == ({0: "v1", 1: "v1"}, [], rolled_back)
    assert fleet.workers()["edge-0"]["spec"]["initContainers"][0]["image"] == restored
