"""`pysedna validate` finds mistakes before they reach a cluster, and says where they are."""

from functools import cache
from pathlib import Path
from string import Template

import pytest

from pysedna.cli import cli
from pysedna.sedna.api import crds
from pysedna.sedna.validate import Validator
from tests.sedna.jobs.kinds import JOB_KINDS
from tests.support.command_line import CliRunner

ROOT = Path(__file__).parents[2]
JOB = """\
apiVersion: sedna.io/v1alpha1
kind: IncrementalLearningJob
metadata: {name: helmets, labels: {example.com/team: vision}}
spec:
  initialModel: {name: m}
  dataset: {name: d, trainProb: 0.8}
  trainSpec:
    template: &worker
      spec:
        containers:
          - name: worker
            image: worker:1
            env: [{name: since, value: 2026-01-02}]
    trigger:
      timer: {start: 02:00, end: 24:00}
      condition: {operator: ">", threshold: 500, metric: num_of_samples}
  evalSpec: {template: {spec: {containers: [{name: eval, image: "eval:1"}]}}}
  deploySpec:
    model: {name: m}
    trigger: {condition: {operator: ">", threshold: 0.1, metric: precision_delta}}
    hardExampleMining: {name: IBT}
    template: {spec: {containers: [{name: infer, image: "infer:1"}]}}
  outputDir: /output
---
apiVersion: sedna.io/v1alpha1
kind: ReidJob
metadata: {name: a}
spec: {kafkaSupport: &yes true, suspend: *yes, template: {spec: {containers: [{name: c, image: i}]}}}
"""
SERVICE = """\
---
apiVersion: sedna.io/v1alpha1
kind: ReidJob
metadata: {name: a}
spec: {template: {spec: {restartPolicy: Always, containers: [{name: c, image: i}]}}}
"""
IMAGE = "apiVersion: sedna.io/v1alpha1\nkind: Model\nmetadata: {name: net}\nspec: {url: 'oci://a.io/Net:1', format: pb}"
DATASET = """\
apiVersion: sedna.io/v1alpha1
kind: Dataset
metadata: {name: d}
spec: {url: /data/index.txt, format: txt, nodeName: edge-1}
"""
ETC = "{name: etc, hostPath: {path: /etc}}"


@cache
def validator() -> Validator:
    return Validator(crds(), JOB_KINDS.values())


def found(text: str) -> list[tuple[int, str]]:
    return [(mistake.line, mistake.text) for mistake in validator().check(text).mistakes]


@pytest.mark.parametrize(
    ("old", "new", "line", "says"),
    [
        ("end: 24:00", "end: 24:30", 15, 'spec.trainSpec.trigger.timer.end: Invalid value: "24:30": should match'),
        pytest.param(
            "end: 24:00",
            "end: 02:00",
            15,
            "spec.trainSpec.trigger.timer: Invalid value: start and end must differ",
            marks=pytest.mark.needs_cel,
        ),
        pytest.param(
            "outputDir: /",
            "outputDir: s3://",
            4,
            "spec: Invalid value: credentialName is required if outputDir",
            marks=pytest.mark.needs_cel,
        ),
        ("num_of_samples", "accuracy", 16, 'Unsupported value: "accuracy": supported values: "num_of_samples"'),
        ('operator: ">", threshold: 500', "operator: more, threshold: 5", 16, "operator: Unsupported value"),
        ("trainProb: 0.8", "trainProb: 8", 6, "spec.dataset.trainProb: Invalid value: 8: should be less than"),
        ("outputDir", "outputdir", 23, "spec.outputdir: unknown field"),
        ("outputDir", "outputdir", 4, "spec.outputDir: Required value"),
        ("image: worker:1", "imagePolicy: x", 12, "spec.trainSpec.template.spec.containers[0].imagePolicy: unknown"),
        ("value: 2026-01-02", "value: 5", 13, "env[0].value: Invalid value"),
        ("example.com/team: vision", "example.com/team: a b", 3, "metadata.labels: Invalid value"),
        ("kind: Incr", "kind: Decr", 2, "kind: Unsupported value"),
        ("v1alpha1\nkind: Incr", "v1\nkind: Incr", 1, 'apiVersion: Unsupported value: "sedna.io/v1"'),
        ("metadata: {", "metadata: {{", 3, "invalid YAML"),
        (
            "      spec:\n",
            "      spec:\n        nodeName: $EDGE_NODE\n",
            10,
            'spec.nodeName: Invalid value: "$EDGE_NODE"',
        ),
        (
            "      spec:\n",
            f"      spec:\n        volumes: [{ETC}]\n",
            10,
            "hostPath.path: host path '/etc' is in the system",
        ),
        ("outputDir: /", "outputDir: /var/", 23, "spec.outputDir: host path '/var/output' is in the system"),
        (JOB, DATASET.replace("edge-1", "$NODE"), 4, 'spec.nodeName: Invalid value: "$NODE"'),
        (JOB, DATASET.replace("/data", "/home"), 4, "spec.url: host path '/home/index.txt' is in the system"),
        (JOB, DATASET.replace("/data/", "hf://"), 4, "spec.url: invalid URL 'hf://index.txt': expected hf://"),
        (JOB, IMAGE, 4, "spec.url: invalid URL 'oci://a.io/Net:1': expected oci://"),
        (JOB, SERVICE, 5, "restartPolicy of a-reid-0: must be OnFailure or Never"),
        (JOB, "apiVersion: apps/v2\nkind: Deployment", 2, "Kubernetes has no Deployment in apps/v2"),
        (JOB, "apiVersion: a.b/c/d\nkind: Pod", 2, "Kubernetes has no Pod in a.b/c/d"),
        (JOB, "apiVersion: 1\nkind: 2", 2, "Kubernetes has no 2 in 1"),
        (JOB, "7", 1, "expected an object"),
        (JOB, "a: \x07", 1, "invalid YAML"),
        (JOB, "kind: List\napiVersion: v1\nitems:\n- kind: Pod", 4, "Pod: apiVersion: Required value"),
    ],
)
@pytest.mark.needs_re2
def test_a_mistake_is_reported_with_its_line_field_and_rule(old: str, new: str, line: int, says: str) -> None:
    assert old in JOB
    mistakes = found(JOB.replace(old, new))
    assert any(at == line and says in text for at, text in mistakes), mistakes


def test_times_and_dates_without_quotes_are_text_and_aliases_keep_their_type() -> None:
    assert found(JOB) == []


@pytest.mark.slow
def test_an_object_that_kubectl_get_has_printed_is_valid() -> None:
    assert found("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a, uid: b, resourceVersion: '7'}") == []


def test_samples_examples_and_deployments_are_valid(tmp_path: Path) -> None:
    # The samples have placeholders, which a user replaces and which `validate` would report.
    values = {"DATA_NODE": "data", "EDGE_NODE": "edge", "CLOUD_NODE": "cloud", "data_url": "/data/index.txt"}
    for sample in (ROOT / "tests/sedna/api/samples").glob("*.yaml"):
        (tmp_path / sample.name).write_text(Template(sample.read_text()).safe_substitute(values))
    files = [str(path) for folder in (tmp_path, ROOT / "examples", ROOT / "deploy") for path in folder.glob("*.yaml")]
    result = CliRunner().invoke(cli, ["validate", *files])
    assert (result.exit_code, result.stdout) == (0, "")


@pytest.mark.needs_re2
def test_the_command_names_the_file_and_fails() -> None:
    result = CliRunner().invoke(cli, ["validate", "-"], input=JOB.replace("24:00", "25:00"))
    assert result.exit_code == 1
    assert result.output.startswith("<stdin>:15: IncrementalLearningJob helmets: spec.trainSpec.trigger.timer.end: ")
    assert "1 mistake found" in result.output


@pytest.mark.parametrize(("allowed", "code"), [("/data", 0), ("/models", 1), ("", 1)])
def test_host_paths_are_checked_against_those_that_the_manager_allows(allowed: str, code: int) -> None:
    assert CliRunner().invoke(cli, ["validate", "--allowed-host-path", allowed, "-"], input=DATASET).exit_code == code


def test_an_autoscaler_in_the_older_api_version_is_skipped_and_no_mistake() -> None:
    manifest = "apiVersion: autoscaling/v1\nkind: HorizontalPodAutoscaler\nmetadata: {name: web}\n"
    result = CliRunner().invoke(cli, ["validate", "-"], input=manifest)
    assert result.exit_code == 0, result.output
    assert "skipped 1 object of the unknown kind HorizontalPodAutoscaler in autoscaling/v1" in result.output


def test_a_misspelt_kind_in_the_older_api_version_of_autoscalers_is_a_mistake() -> None:
    manifest = "apiVersion: autoscaling/v1\nkind: HorizontalPodAutoScaler\nmetadata: {name: web}\n"
    assert CliRunner().invoke(cli, ["validate", "-"], input=manifest).exit_code == 1
