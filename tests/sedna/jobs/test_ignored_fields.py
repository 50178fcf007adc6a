"""A field that has no effect is named by the job's status and by `pysedna validate`."""

import json
from typing import Any

import msgspec
import pytest

from pysedna.sedna.api import JobWorker, crds
from pysedna.sedna.api.workloads import DeploymentWorker
from pysedna.sedna.jobs.children.ignored_fields import ignored_fields
from pysedna.sedna.validate import Validator
from tests.sedna.jobs import make, world
from tests.sedna.jobs.batch_scene import REID, BatchScene
from tests.sedna.jobs.kinds import JOB_KINDS
from tests.sedna.jobs.learning_scene import NewScene

LIMITS = {"completions", "parallelism", "backoffLimit", "activeDeadlineSeconds", "ttlSecondsAfterFinished", "suspend"}


@pytest.mark.parametrize(("type_", "known"), [(JobWorker, LIMITS), (DeploymentWorker, {"replicas", "selector"})])
def test_each_field_of_a_job_or_deployment_is_either_implemented_or_named(type_: Any, known: set[str]) -> None:
    fields = [field for field in msgspec.structs.fields(type_) if field.name != "template"]
    spec = type_(template=make.template(), **{field.name: 1 for field in fields})
    assert set(ignored_fields(spec)) == {f"spec.{each.encode_name}" for each in fields if each.encode_name not in known}


@pytest.mark.parametrize(
    ("type_", "fields", "named"),
    [
        (JobWorker, {"completionMode": "NonIndexed", "manualSelector": False}, []),
        (JobWorker, {"backoffLimitPerIndex": 0}, ["spec.backoffLimitPerIndex"]),
        (DeploymentWorker, {"strategy": {}, "paused": False, "minReadySeconds": 0}, []),
    ],
)
def test_a_default_value_is_not_named(type_: Any, fields: dict[str, Any], named: list[str]) -> None:
    assert list(ignored_fields(msgspec.convert({"template": make.template(), **fields}, type_))) == named


def test_a_job_runs_and_names_the_fields_until_they_are_removed(batch_scene: BatchScene) -> None:
    batch_scene.job(podFailurePolicy={"rules": []}, completionMode="Indexed")
    assert batch_scene.condition("Ready")["status"] == "True"
    assert batch_scene.condition("FieldsIgnored")["message"].endswith(": spec.completionMode, spec.podFailurePolicy")
    assert [event.reason for event in batch_scene.recorder.events if event.type == "Warning"] == ["NotImplemented"]
    batch_scene.cluster.patch(REID, "reid", {"spec": {"podFailurePolicy": None, "completionMode": None}})
    batch_scene.settle()
    assert batch_scene.condition("FieldsIgnored") == {}


def test_a_learning_job_names_the_field_and_goes_on_with_its_rounds(learning_scene: NewScene) -> None:
    scene, kind = learning_scene(), (world.SEDNA, "IncrementalLearningJob")
    scene.references()
    scene.create()
    scene.cluster.patch(kind, "a", {"spec": {"trainSpec": {"trigger": {"checkPeriodSeconds": 3600}}}})
    scene.samples(20)
    scene.until(lambda: scene.state() == "Eval/Running", 200)
    conditions = scene.cluster.all(kind)[0]["status"]["conditions"]
    (named,) = (each for each in conditions if each["type"] == "FieldsIgnored")
    assert named["message"].endswith(": spec.trainSpec.trigger.checkPeriodSeconds")


def test_validate_names_each_field_with_its_line() -> None:
    template = json.dumps({"spec": world.POD_SPEC})
    text = f"""\
apiVersion: sedna.io/v1alpha1
kind: ObjectTrackingService
metadata: {{name: a}}
spec:
  trackingWorkers: [{{template: {template}}}]
  reidWorkers:
    template: {template}
    paused: true
    strategy: {{type: Recreate}}
"""
    mistakes = Validator(crds(), JOB_KINDS.values()).check(text).mistakes
    assert [(each.line, *each.text.split(": ")[1:3]) for each in mistakes] == [
        (8, "spec.reidWorkers.paused", "not implemented, so the field has no effect"),
        (9, "spec.reidWorkers.strategy", "not implemented, so the field has no effect"),
    ]
