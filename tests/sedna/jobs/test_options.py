"""The options of the manager reach the workers."""

from pysedna.controller import Manager
from pysedna.sedna.api.common import API_VERSION
from pysedna.sedna.jobs import JobOptions, video_analytics
from pysedna.testing import FakeClient
from tests.sedna.jobs.world import DEFINITIONS
from tests.support.managers import RunningManager
from tests.support.waiting import eventually


def test_another_downloader_image_is_used_for_new_workers_and_restarts_none() -> None:
    client = FakeClient(kinds=DEFINITIONS)

    def create(kind: str, name: str, **spec: object) -> None:
        client.resource(API_VERSION, kind).create({"metadata": {"name": name, "namespace": "default"}, "spec": spec})

    create("Model", "model", url="https://models.example.com/model.pb", format="pb")

    def run(name: str) -> None:
        template = {"spec": {"containers": [{"name": "worker", "image": "worker"}]}}
        create("VideoAnalyticsJob", name, model={"name": "model"}, template=template)
        manager = Manager(client, name="manager", http=None)
        video_analytics.setup(manager, options=JobOptions(downloader_image=f"{name}:1", workers=1))
        with RunningManager(manager):
            eventually(lambda: any(pod.name.startswith(name) for pod in client.stored("v1", "Pod")))

    run("old")
    run("new")
    images = {pod.name[:3]: pod["spec"]["initContainers"][0]["image"] for pod in client.stored("v1", "Pod")}
    assert images == {"old": "old:1", "new": "new:1"}
