"""The pages on jobs list the variables that workers get, and show a report and manifests that the manager accepts."""

import re
from pathlib import Path
from typing import Any

import pytest

from informers import Object
from pysedna.cli import cli
from pysedna.sedna.edge import Key
from pysedna.sedna.edge.frames import worker_report
from pysedna.sedna.edge.reports import status_change
from pysedna.sedna.edge.stages import put
from pysedna.sedna.jobs.children.job import read_job
from pysedna.sedna.jobs.children.problems import Problem
from tests.sedna.jobs import make
from tests.sedna.jobs.kinds import JOB_KINDS
from tests.support.command_line import CliRunner

ROOT = Path(__file__).parents[3]
PAGE = (ROOT / "docs/sedna/workers.md").read_text()
SECTIONS = dict(re.findall(r"^#+ ([^\n]+)\n(.*?)(?=^#|\Z)", PAGE, re.MULTILINE | re.DOTALL))
NOW = "2026-01-02T03:04:05Z"
REFERENCES = make.found(
    make.model("model", "s3://models/m.pb", credentialName="keys"),
    make.model("little"),
    *map(make.dataset, ("samples", "data-0", "data-1")),
    make.secret("keys", **{"s3-endpoint": "store"}),
)


def rows(heading: str) -> list[tuple[str, str]]:
    """Each variable in the first column of a section's tables, with the second column."""
    cells = re.findall(r"^\| (.*?) \| (.*?) \|", SECTIONS[heading], re.MULTILINE)
    return [(name, second) for first, second in cells for name in re.findall(r"`([A-Z][A-Z0-9_]+)`", first)]


def full_job(kind: str) -> dict[str, Any]:
    """A job with every option that adds a variable. A learning job is in its second evaluation."""
    spec, conditions = make.spec_of(kind), []
    if kind == "FederatedLearningJob":
        spec |= {"pretrainedModel": {"name": "little"}, "transmitter": {"s3": {"aggDataPath": "s3://weights/"}}}
    elif kind in ("FeatureExtractionService", "ReidJob", "VideoAnalyticsJob"):
        spec["kafkaSupport"] = True
    elif kind == "IncrementalLearningJob":
        spec["deploySpec"]["model"] = {"name": "model", "hotUpdateEnabled": True}
    elif kind == "LifelongLearningJob":
        models = {"models": [{"format": "pkl", "url": "/output/train/1/index.pkl"}]}
        for stage, type, data in (
            ("Deploy", "Ready", {"input": models}),
            ("Train", "Waiting", models),
            ("Eval", "Ready", {"input": models}),
        ):
            conditions = put(conditions, stage, type, NOW, data=data)
    return {**make.federated_manifest(), "kind": kind, "spec": spec, "status": {"conditions": conditions}}


def variables(name: str) -> set[tuple[str, str]]:
    """Worker type and name of each variable that the manager adds to the containers of a kind."""
    kind = JOB_KINDS[name]
    job = read_job(Object.from_dict(full_job(name)), kind.spec)
    assert not isinstance(job, Problem), job
    children, found = make.children(kind, job, REFERENCES), set()
    for workload in make.workloads(kind, job):
        spec = children[workload.kind][workload.name]["spec"]
        (container,) = (spec["template"]["spec"] if "template" in spec else spec)["containers"]
        (own,) = workload.template["spec"]["containers"]
        found |= {(workload.worker.type, item["name"]) for item in container["env"] if item not in own["env"]}
    return found


@pytest.mark.parametrize("kind", JOB_KINDS)
def test_the_page_lists_the_variables_of_each_worker(kind: str) -> None:
    (heading,) = [heading for heading in SECTIONS if kind in heading.split(", ")]
    listed = {(worker, name) for name, workers in rows(heading) for worker in workers.split(", ")}
    for_storage = dict(rows("Paths"))
    given = {pair for name in heading.split(", ") for pair in variables(name) if pair[1] not in for_storage}
    assert listed == given


def test_workers_get_the_variables_that_the_page_lists_for_storage() -> None:
    assert {("train", name) for name, _ in rows("Paths")} <= variables("FederatedLearningJob")


def test_the_report_on_the_page_reaches_the_status_of_its_job() -> None:
    (body,) = re.findall(r"```json\n(.*?)```", PAGE, re.DOTALL)
    report = worker_report(body.encode())
    assert report.key == Key("federatedlearningjob", "default", "faults")
    (condition,) = (status_change("FederatedLearningJob", {}, report.content, NOW) or {})["conditions"]
    assert condition["message"] == f"Round 3 reached at {NOW}: accuracy 0.8"


@pytest.mark.parametrize(
    ("page", "example"),
    [
        ("jobs.md", "sedna_kinds.yaml"),
        ("learning-jobs.md", "sedna_kinds.yaml"),
        ("downloads.md", "language_models/service.yaml"),
    ],
)
def test_the_first_manifest_on_a_page_is_part_of_an_example(page: str, example: str) -> None:
    manifest, *_ = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/sedna" / page).read_text(), re.DOTALL)
    assert manifest in (ROOT / "examples" / example).read_text()


def test_the_workers_on_the_page_on_learning_jobs_are_those_of_the_example() -> None:
    (program,) = re.findall(r"```python\n(.*?)```", (ROOT / "docs/sedna/learning-jobs.md").read_text(), re.DOTALL)
    assert program in (ROOT / "examples/incremental_learning/worker.py").read_text()


@pytest.mark.parametrize("page", ["downloads.md", "jobs.md", "learning-jobs.md", "rollouts.md", "workers.md"])
def test_the_complete_manifests_on_a_page_are_valid(page: str, tmp_path: Path) -> None:
    blocks = re.findall(r"```yaml\n(apiVersion: .*?)```", (ROOT / "docs/sedna" / page).read_text(), re.DOTALL)
    assert blocks
    (tmp_path / "page.yaml").write_text("---\n".join(blocks))
    result = CliRunner().invoke(cli, ["validate", str(tmp_path / "page.yaml")])
    assert result.exit_code == 0, result.output
