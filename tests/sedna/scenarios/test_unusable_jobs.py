"""Jobs that the API server accepts, but that a local controller could not decode or set up."""

import pytest

from pysedna.sedna.edge import Key
from tests.sedna.scenarios.edge_site import DATA, LearningJob, Site, template

pytestmark = pytest.mark.slow


def test_a_node_survives_the_deletion_of_a_job_whose_directory_it_cannot_create(site: Site) -> None:
    site.node().set_samples("/data/other.txt", 1)
    job = LearningJob(site, "LifelongLearningJob", outputDir="/data/other.txt")
    site.until(lambda: job.node.knows(job.key))
    site.delete(job.kind, "job")
    job.node.wait_for_objects(Key("dataset", "default", "samples"))


def test_a_node_is_not_sent_locations_that_would_crash_it(site: Site) -> None:
    site.create("Dataset", "public", url="S3://store/samples.txt", format="txt", nodeName="edge-0")
    job = LearningJob(site, outputDir=f"{DATA}/output")
    site.until(lambda: "not counted" in str(site.status("Dataset", "public")))
    site.until(lambda: "the file of the Dataset" in str(job.conditions()))
    site.edit("Model", "deployed", url="s3://store/model.pb")
    site.until(lambda: "'observedGeneration': 2" in str(site.status("Model", "deployed")), "the manager sees that")
    site.edit(job.kind, "job", outputDir="/output")
    site.until(lambda: "spec.deploySpec.model: a local controller needs spec.credentialName" in str(job.conditions()))
    job.node.wait_for_objects(Key("dataset", "default", "samples"))


def test_a_template_that_go_cannot_decode_does_not_concern_the_node(real_site: Site) -> None:
    real_site.start_manager()
    mistaken = template()
    mistaken["spec"]["containers"][0]["resources"] = {"limits": {"memory": "2GB"}}
    job = LearningJob(real_site, evalSpec={"template": mistaken})
    job.reach("Train/Running")
    real_site.delete(job.kind, "job")
    job.node.wait_for_objects(Key("dataset", "default", "samples"))
