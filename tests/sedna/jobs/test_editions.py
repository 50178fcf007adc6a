"""Each job tells the downloader its own edition, so that it gets no unconfirmed download of another job."""

from pysedna.sedna.jobs import video_analytics
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world

KIND = (world.SEDNA, "VideoAnalyticsJob")
JOB = {
    "apiVersion": KIND[0],
    "kind": KIND[1],
    "metadata": {"name": "a", "namespace": "ns"},
    "spec": {"model": {"name": "model"}, "template": make.template()},
}


def test_a_job_keeps_its_edition_through_an_edit_but_not_when_it_is_created_again() -> None:
    def edition() -> str:
        world.settle(cluster, manager)
        [pod] = cluster.all(world.POD)
        return next(str(word) for word in pod["spec"]["initContainers"][0]["args"] if word.startswith("--edition="))

    cluster = world.Cluster()
    manager = world.HandManager(cluster, [video_analytics.setup], recorder=FakeRecorder())
    cluster.create(make.model("model", "https://example.com/m.pb"))
    cluster.create(JOB)
    first = edition()
    cluster.patch(KIND, "a", {"spec": {"template": make.template(node="other")}})
    assert edition() == first
    cluster.delete(KIND, "a")
    cluster.create(JOB)
    assert edition() != first
