"""The generated CRDs: upstream's names and fields, structural, small, and strict where upstream is not."""

import json
import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import jsonschema
import msgspec
import pytest

from informers import yaml
from pysedna.sedna import api
from pysedna.sedna.api import KINDS, crds

SAMPLES = Path(__file__).parent / "samples"
PUBLISHED = "SEDNA_CRDS"  # names a folder with the CRDs that Sedna publishes, build/crds of kubeedge/sedna
SHORT_NAMES = {
    "Dataset": None,
    "Model": None,
    "JointInferenceService": ["ji"],
    "FederatedLearningJob": ["fl"],
    "IncrementalLearningJob": ["il"],
    "LifelongLearningJob": ["ll"],
    "ObjectSearchService": ["objs"],
    "ObjectTrackingService": ["objt"],
    "FeatureExtractionService": ["fe"],
    "ReidJob": ["reid"],
    "VideoAnalyticsJob": ["va"],
}


DEFINITIONS = {crd["spec"]["names"]["kind"]: crd for crd in crds()}


def definition(kind: str) -> dict[str, Any]:
    return DEFINITIONS[kind]


def schema(kind: str) -> dict[str, Any]:
    found: dict[str, Any] = definition(kind)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    return found


def validate(part: Any, schema: Mapping[str, Any]) -> None:
    """As jsonschema.validate, but without checking the schema each time."""
    jsonschema.Draft202012Validator(schema).validate(part)


def samples() -> Iterator[Any]:
    """The manifests as text: parsing takes long, and every run of the tests collects them."""
    for path in sorted(SAMPLES.glob("*.yaml")):
        for number, document in enumerate(
            re.split(r"^---\n", path.read_text().removeprefix("---\n"), flags=re.MULTILINE)
        ):
            yield pytest.param(document, id=f"{path.stem}-{number}")


def parsed(document: str) -> dict[str, Any]:
    manifest: dict[str, Any] = yaml.load(document)
    return manifest


def unknown_fields(part: Any, schema: Mapping[str, Any], path: str = "$") -> Iterator[str]:
    """What the API server would prune, or reject under strict validation."""
    if isinstance(part, dict):
        known = schema.get("properties", {})
        for name, value in part.items():
            if name in known:
                yield from unknown_fields(value, known[name], f"{path}.{name}")
            elif isinstance(schema.get("additionalProperties"), dict):
                yield from unknown_fields(value, schema["additionalProperties"], f"{path}.{name}")
            elif path != "$.metadata" and not schema.get("x-kubernetes-preserve-unknown-fields"):
                yield f"{path}.{name}"
    elif isinstance(part, list):
        for index, item in enumerate(part):
            yield from unknown_fields(item, schema.get("items", {}), f"{path}[{index}]")


def every_part(schema: Mapping[str, Any], path: str = "$") -> Iterator[tuple[str, Mapping[str, Any]]]:
    yield path, schema
    for name, part in schema.get("properties", {}).items():
        yield from every_part(part, f"{path}.{name}")
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            yield from every_part(schema[key], f"{path}[]")


@pytest.mark.parametrize("document", list(samples()))
def test_a_manifest_of_upstream_is_valid_and_keeps_all_its_fields(document: str) -> None:
    sample = parsed(document)
    validate(sample, schema(sample["kind"]))
    assert list(unknown_fields(sample, schema(sample["kind"]))) == []
    assert msgspec.convert(sample, KINDS[sample["kind"]]).name == sample["metadata"]["name"]


def differences(theirs: Mapping[str, Any], ours: Mapping[str, Any], path: str = "$") -> Iterator[str]:
    """Where a manifest that is valid for `theirs` would not be valid for `ours`, or lose a field."""
    if path.endswith(".template"):
        return
    if theirs.get("type") != ours.get("type"):
        yield f"{path}: {theirs.get('type')} became {ours.get('type')}"
    if more := set(ours.get("required", ())) - set(theirs.get("required", ())):
        yield f"{path}: requires {more}"
    if ours.get("x-kubernetes-preserve-unknown-fields"):
        return
    for name, part in theirs.get("properties", {}).items():
        if name in ours.get("properties", {}):
            yield from differences(part, ours["properties"][name], f"{path}.{name}")
        else:
            yield f"{path}.{name} is missing"
    for key in ("items", "additionalProperties"):
        if isinstance(theirs.get(key), dict):
            yield from differences(theirs[key], ours.get(key, {}), f"{path}[]")


@pytest.mark.skipif(PUBLISHED not in os.environ, reason=f"{PUBLISHED} does not name a folder with Sedna's CRDs")
@pytest.mark.parametrize("kind", KINDS)
def test_every_published_field_is_there_with_its_type(kind: str) -> None:
    ours = definition(kind)["spec"]
    file = Path(os.environ[PUBLISHED]) / f"sedna.io_{ours['names']['plural']}.yaml"
    theirs = yaml.load(file.read_bytes())["spec"]
    assert {key: ours["names"].get(key) for key in theirs["names"]} == theirs["names"]
    (published,), (version,) = theirs["versions"], ours["versions"]
    assert list(differences(*(definition["schema"]["openAPIV3Schema"] for definition in (published, version)))) == []


@pytest.mark.parametrize(("kind", "short"), SHORT_NAMES.items())
def test_group_and_names_are_those_of_upstream(kind: str, short: list[str] | None) -> None:
    crd, plural = definition(kind), f"{kind.lower()}s"
    assert crd["metadata"]["name"] == f"{plural}.sedna.io"
    names = crd["spec"]["names"]
    assert (names["plural"], names["singular"], names["listKind"]) == (plural, kind.lower(), f"{kind}List")
    assert names.get("shortNames") == short
    assert names["categories"] == ["sedna"]
    assert (crd["spec"]["group"], crd["spec"]["scope"]) == ("sedna.io", "Namespaced")
    (version,) = crd["spec"]["versions"]
    assert (version["name"], version["served"], version["storage"]) == ("v1alpha1", True, True)
    assert version["subresources"] == {"status": {}}


@pytest.mark.parametrize("kind", KINDS)
def test_the_schema_is_structural(kind: str) -> None:
    for path, part in every_part(schema(kind)):
        assert isinstance(part.get("type"), str) or part.get("x-kubernetes-int-or-string"), f"{path} has no type"
        assert not {"$ref", "anyOf", "oneOf", "title"} & set(part), path
        assert part.get("properties") != {}, f"{path}: a server does not keep it"
        assert not ("properties" in part and "additionalProperties" in part), path
    jsonschema.Draft202012Validator.check_schema(schema(kind))


@pytest.mark.parametrize("kind", KINDS)
def test_a_definition_fits_the_annotation_that_kubectl_apply_writes(kind: str) -> None:
    assert len(json.dumps(definition(kind))) < 20_000


@pytest.mark.parametrize("kind", KINDS)
def test_kubectl_get_shows_whether_an_object_works_and_why_not(kind: str) -> None:
    columns = definition(kind)["spec"]["versions"][0]["additionalPrinterColumns"]
    assert columns[-1] == {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}
    shown = [column["name"] for column in columns if not column.get("priority")]
    assert shown[0] in ("Phase", "Running", "Ready", "Stage", "Node")
    assert "Reason" in shown


def test_the_labels_of_a_worker_template_are_kept() -> None:
    job = federated_job()
    job["spec"]["trainingWorkers"][0]["template"]["metadata"] = {
        "labels": {"team": "vision"},
        "annotations": {"note": "keep"},
        "creationTimestamp": None,
    }
    validate(job, schema("FederatedLearningJob"))
    assert list(unknown_fields(job, schema("FederatedLearningJob"))) == []


def federated_job() -> dict[str, Any]:
    template = {"spec": {"containers": [{"name": "worker", "image": "worker:1"}]}}
    return {
        "apiVersion": "sedna.io/v1alpha1",
        "kind": "FederatedLearningJob",
        "metadata": {"name": "job"},
        "spec": {
            "aggregationWorker": {"model": {"name": "model"}, "template": template},
            "trainingWorkers": [{"dataset": {"name": "data"}, "template": json.loads(json.dumps(template))}],
        },
        "status": {"phase": "Running", "active": 2, "conditions": [{"type": "Training", "status": "True"}]},
    }


@pytest.mark.parametrize(
    ("path", "value"),
    [
        (("spec", "aggregationWorker", "model", "name"), ""),
        (("spec", "aggregationWorker", "model", "name"), 7),
        (("spec", "aggregationWorker", "template"), {}),
        (("spec", "aggregationWorker", "template", "spec", "containers"), []),
        (("spec", "aggregationWorker", "template", "spec", "containers"), [{"image": "unnamed"}]),
        (("spec", "aggregationWorker", "template", "spec", "nodeName"), 5),
        (("spec", "trainingWorkers"), {"dataset": {"name": "data"}}),
        (("spec", "trainingWorkers"), []),
        (("spec", "trainingWorkers"), [{"dataset": {}}]),
        (("spec", "transmitter"), {"s3": {}}),
        (("status", "phase"), "Napping"),
        (("status", "active"), -1),
        (("status", "conditions"), [{"type": "Training", "status": "yes"}]),
    ],
)
def test_an_invalid_job_is_rejected(path: tuple[str, ...], value: Any) -> None:
    job = federated_job()
    validate(job, schema("FederatedLearningJob"))
    part: Any = job
    for step in path[:-1]:
        part = part[step]
    part[path[-1]] = value
    with pytest.raises(jsonschema.ValidationError) as rejected:
        validate(job, schema("FederatedLearningJob"))
    assert list(rejected.value.absolute_path)[: len(path)] == list(path)


@pytest.mark.parametrize(
    "limits",
    [{}, {"maxReplicas": 0}, {"maxReplicas": 2, "minReplicas": 0}, {"maxReplicas": 1.5}, {"maxReplicas": 2**31}],
)
def test_limits_that_no_autoscaler_accepts_are_rejected(limits: dict[str, Any]) -> None:
    part = schema("JointInferenceService")["properties"]["spec"]["properties"]["edgeWorker"]["properties"]["hpa"]
    validate({"maxReplicas": 2, "metrics": [{"type": "Resource"}], "behavior": {"scaleUp": {}}}, part)
    with pytest.raises(jsonschema.ValidationError):
        validate(limits, part)


LEARNING = [
    ("spec.dataset.trainProb", 1.5),
    ("spec.trainSpec.trigger.condition.operator", "more than"),
    ("spec.trainSpec.trigger.condition.metric", "accuracy"),  # unknown before training
    ("spec.deploySpec.trigger.condition.metric", "precision["),
    ("spec.trainSpec.trigger.timer.end", "24:30"),
    ("spec.trainSpec.trigger.timer.start", "2:00"),  # the edge compares text
    ("spec.deploySpec.model.pollPeriodSeconds", 0),
    ("spec.deploySpec.trigger.condition.metric", "precision["),
    ("spec.outputDir", "output"),
]


@pytest.mark.parametrize(("path", "value"), LEARNING)
def test_a_spec_that_the_edge_cannot_evaluate_is_rejected(path: str, value: Any) -> None:
    job = parsed(next(sample.values[0] for sample in samples() if "kind: IncrementalLearningJob\n" in sample.values[0]))
    *above, name = path.split(".")
    part = job
    for step in above:
        part = part[step]
    part[name] = value
    with pytest.raises(jsonschema.ValidationError) as rejected:
        validate(job, schema("IncrementalLearningJob"))
    assert list(rejected.value.absolute_path) == path.split(".")


def test_reading_an_invalid_object_names_the_path_of_the_error() -> None:
    job = federated_job()
    job["spec"]["trainingWorkers"][0]["dataset"] = {"name": 5}
    with pytest.raises(msgspec.ValidationError, match=r"\$\.spec\.trainingWorkers\[0\]\.dataset\.name"):
        msgspec.convert(job, api.FederatedLearningJob)


GOOD = {"spec": {"containers": [{"name": "worker", "image": "worker:1"}]}}
ILL_FORMED = [
    ({"env": "LR=1"}, "env"),
    ({"env": [{"name": "LR", "value": 1}]}, "env[0].value"),
    ({"env": [None]}, "env[0]"),
    ({"ports": 80}, "ports"),
    ({"ports": [{"containerPort": "80"}]}, "ports[0].containerPort"),
    ({"ports": [{"containerPort": 80, "protocol": ["TCP"]}]}, "ports[0].protocol"),
    ({"volumeMounts": {"data": "/data"}}, "volumeMounts"),
    ({"name": 5}, "name"),
]


@pytest.mark.parametrize(("container", "path"), ILL_FORMED, ids=[path for _, path in ILL_FORMED])
def test_a_malformed_template_field_that_we_read_is_rejected_with_its_path(
    container: dict[str, Any], path: str
) -> None:
    template = {"spec": {"containers": [{"name": "worker", "image": "worker:1", **container}]}}
    job = {
        "spec": {
            "aggregationWorker": {"model": {"name": "m"}, "template": template},
            "trainingWorkers": [{"dataset": {"name": "d"}, "template": GOOD}],
        }
    }
    with pytest.raises(msgspec.ValidationError, match=re.escape(f"template.spec.containers[0].{path}")):
        msgspec.convert(job, api.FederatedLearningJob)
    with pytest.raises(jsonschema.ValidationError):
        # As the API server reads it: null is no value of a type.
        validate(job, schema("FederatedLearningJob"))


def test_template_fields_that_we_do_not_read_are_left_to_kubernetes() -> None:
    template = {
        "metadata": {"labels": None, "name": "kept"},
        "spec": {
            "containers": [{"name": "worker", "env": None, "resources": 7, "volumeMounts": [{"name": ["odd"]}]}],
            "hostNetwork": None,
            "tolerations": "odd",
        },
    }
    job = {
        "spec": {
            "aggregationWorker": {"model": {"name": "m"}, "template": template},
            "trainingWorkers": [{"dataset": {"name": "d"}, "template": GOOD}],
        }
    }
    assert msgspec.convert(job, api.FederatedLearningJob).spec.aggregation_worker.template == template
    assert list(unknown_fields(job, schema("FederatedLearningJob"))) == []
