"""Which reports on learning jobs count, and what is stored of them."""

from types import SimpleNamespace
from typing import Any

import pytest

from pysedna.sedna.edge import Key
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.edge.model_metrics import MAX_METRICS, score, status_metrics
from pysedna.sedna.edge.reports import apply_report
from pysedna.sedna.edge.stages import data_of, models_of, put

NOW = "2026-01-02T03:04:05Z"
INCREMENTAL, LIFELONG = "IncrementalLearningJob", "LifelongLearningJob"
SPECS = {"d": {"nodeName": "data"}, "initial": {"url": "/models/i.pb"}, "live": {"url": "/live/m.pb"}}
# Each worker runs on a node that is named after its type.
RELATED = SimpleNamespace(spec=lambda kind, name: SPECS[name], nodes=lambda labels: labels.values())
TRAINING = {"dataURL": "/out/data/train/1/data.txt", "outputDir": "/out/train/1"}
HOSTILE = [
    "/etc/kubernetes/manifests/1",
    "/out",
    "/out/.",
    "/output/train/1",
    "out/train/1",
    "/out/train/../../etc/1",
    "/out/%2E%2e/etc/1",
    "/out/x;/etc/shadow",
    "/out/.\n./etc/1",
    "/out/?",
    "/rootfs/etc/1",
    "s3://out/train/1",
    "http://other.example/$(SECRET_ACCESS_KEY)/m.pb",
    pytest.param("/out/" + "x" * 2000, id="long"),
    ["/out/train/1"],
]


def report(state: str, node: str | None, given: Any, kind: str = INCREMENTAL, output: str = "/out") -> Any:
    """Answer a state of a job, and return the new condition; None if the report is ignored."""
    stage, type = state.split("/")
    spec: dict[str, Any] = {f"{part}Spec": {"template": {"spec": {}}} for part in ("train", "eval", "deploy")}
    spec |= {"outputDir": output, "dataset": {"name": "d"}}
    if kind == INCREMENTAL:
        spec["initialModel"] = {"name": "initial"}
        spec["deploySpec"] |= {"model": {"name": "live"}, "trigger": {"condition": {"metric": "precision_delta"}}}
    job = {"kind": kind, "metadata": {"uid": "u"}, "spec": spec, "status": {"conditions": put([], stage, type, NOW)}}
    content = {"status": "Ready", "input": given} if type == "Waiting" else {"status": "completed", "output": given}
    sent = Report(Key(kind.lower(), "ns", "a"), {"phase": stage, **content}, node=node)
    fields = apply_report(job, sent, RELATED, NOW)
    return fields and fields["conditions"][-1]


@pytest.mark.parametrize("kind", [INCREMENTAL, LIFELONG])
@pytest.mark.parametrize(
    ("state", "senders"),
    [
        ("Train/Waiting", ["data"]),
        ("Train/Running", ["train", None]),
        ("Eval/Waiting", ["data"]),
        ("Eval/Starting", ["eval", None]),
        ("Deploy/Waiting", ["data"]),
        ("Deploy/Running", ["inference", None]),
    ],
)
def test_only_the_responsible_node_can_end_a_state(kind: str, state: str, senders: Any) -> None:
    nodes = ["data", "train", "eval", "inference", None]
    assert [node for node in nodes if report(state, node, TRAINING, kind)] == senders


@pytest.mark.parametrize("kind", [INCREMENTAL, LIFELONG])
@pytest.mark.parametrize("url", HOSTILE)
def test_a_location_that_does_not_follow_from_the_spec_fails_the_stage(kind: str, url: Any) -> None:
    models = {"models": [{"format": "pb", "url": url}]}
    conditions = [report("Train/Running", "train", models, kind), report("Eval/Running", "eval", models, LIFELONG)]
    for part in (models, {"dataURL": url}, {"dataIndexURL": url}, {"outputDir": url}):
        conditions += [
            report("Train/Waiting", "data", TRAINING | part, kind),
            report("Eval/Waiting", "data", part, kind),
        ]
    assert {(last["type"], last.get("reason"), last.get("data")) for last in conditions} == {
        ("Failed", "BadReport", None)
    }


@pytest.mark.parametrize("change", [{"outputDir": ""}, {"models": [{"url": "/live/m.pb"}]}, {"models": [{}] * 99}])
def test_a_trainer_gets_its_own_directory_and_only_the_initial_model(change: Any) -> None:
    assert report("Train/Waiting", "data", TRAINING | change)["reason"] == "BadReport"


@pytest.mark.parametrize(("output", "seen"), [("/out/", "/out"), ("/a//./b", "/a/b"), ("s3://b/j/", "s3://b/j")])
def test_the_locations_of_a_local_controller_are_accepted(output: str, seen: str) -> None:
    paths = {"dataURL": "/data/eval/2/data.csv", "dataIndexURL": "/data/eval/2/dataIndex.txt", "outputDir": "/eval/2"}
    models = [{"format": "ckpt", "url": f"{seen}/train/2"}, {"format": "pb", "url": "/rootfs/live/m.pb"}]
    given = {"models": models, **{field: seen + path for field, path in paths.items()}}
    stored = data_of(report("Eval/Waiting", "data", given, output=output))["input"]
    assert [model["url"] for model in stored.pop("models")] == [output.rstrip("/") + "/train/2", "/live/m.pb"]
    assert stored == {field: output.rstrip("/") + path for field, path in paths.items()}


@pytest.mark.parametrize(
    ("sent", "stored"),
    [
        ({"URL": "/etc/shadow", "classes": 3}, {}),
        ({"metrics": [0.1, 0.2]}, {}),
        ({"metrics": 0.1}, {}),
        ({"metrics": {"loss": [0.1] * 99_999}}, {}),
        ({"metrics": {"loss": [float("nan"), 10**400, 1]}}, {"metrics": {"loss": [None, None, 1]}}),
    ],
)
def test_a_result_keeps_only_what_other_nodes_can_decode_safely(sent: Any, stored: Any) -> None:
    model = {"format": "pb", "url": "/out/train/1/m.pb", "device_soc_versions": ["Ascend310"]}
    assert models_of(report("Train/Running", "train", {"models": [model | sent]}), "output") == [model | stored]


def test_a_comparison_may_name_downloads_and_report_a_bare_number() -> None:
    given = {"models": [{"format": "pb", "url": "/downloads/b/m.pb", "metrics": 0.9}]}
    stored = models_of(report("Eval/Running", "eval", given), "output")
    assert stored == [{"format": "pb", "url": "", "metrics": {"precision": 0.9}}]


def test_reports_cannot_fill_a_status() -> None:
    assert report("Eval/Running", "eval", {"models": [{"metrics": {"p": "x" * 999_999}}]})["reason"] == "BadReport"
    assert len(status_metrics({str(number): 1 for number in range(999)})) == MAX_METRICS
    assert status_metrics({"long": "x" * 9999, "\ud800": 1}) == []


@pytest.mark.parametrize(
    ("trigger", "value", "expected"),
    [
        ("p_delta", [0.75, 0, 0], 0.25),
        ("p", 0.9, 0.9),
        ("p[0]", 1, 1.0),
        ("p_delta[1]", [None, 0.5], 0.5),
        ("p[2]", [0.1, 0.5], None),
        ("p", [None, 0.5], None),
        ("p", [], None),
        ("p", "good", None),
        ("q", 0.9, None),
    ],
)
def test_a_trigger_uses_the_mean_unless_it_names_an_index(trigger: str, value: Any, expected: Any) -> None:
    assert score({"metrics": {"p": value}}, trigger) == expected
