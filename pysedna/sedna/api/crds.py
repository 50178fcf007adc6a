"""Generates the CustomResourceDefinitions of the Sedna kinds from the types in this package.

The group, names, short names and fields are the same as in Sedna, so existing manifests and clients work. Unlike
Sedna's CRDs, these definitions keep the metadata of pod templates, restrict values with ranges and enums, and put all
kinds in the category `sedna` (`kubectl get sedna`).

`kubectl get` shows whether an object works and, if it does not, the reason. `kubectl get -o wide` also shows a message
that says what to do. The definitions do not contain the full Kubernetes schema of a pod template. So each definition
takes only a few kilobytes, and fits into the last-applied-configuration annotation that `kubectl apply` writes.
"""

from collections.abc import Mapping
from functools import cache
from typing import Any

import msgspec

from pysedna.controller import CustomResource
from pysedna.crds import crd
from pysedna.sedna.api.common import CATEGORY
from pysedna.sedna.api.dataset import Dataset
from pysedna.sedna.api.feature_extraction import FeatureExtractionService
from pysedna.sedna.api.federated_learning import FederatedLearningJob
from pysedna.sedna.api.incremental_learning import IncrementalLearningJob
from pysedna.sedna.api.joint_inference import JointInferenceService
from pysedna.sedna.api.lifelong_learning import LifelongLearningJob
from pysedna.sedna.api.model import Model
from pysedna.sedna.api.object_search import ObjectSearchService
from pysedna.sedna.api.object_tracking import ObjectTrackingService
from pysedna.sedna.api.reid import ReidJob
from pysedna.sedna.api.video_analytics import VideoAnalyticsJob

KINDS: Mapping[str, type[CustomResource]] = {
    type_.__name__: type_
    for type_ in (
        Dataset,
        Model,
        JointInferenceService,
        FederatedLearningJob,
        IncrementalLearningJob,
        LifelongLearningJob,
        ObjectSearchService,
        ObjectTrackingService,
        FeatureExtractionService,
        ReidJob,
        VideoAnalyticsJob,
    )
}
"""The types of all Sedna kinds, by name."""

_SHORT_NAMES = {
    "JointInferenceService": "ji",
    "FederatedLearningJob": "fl",
    "IncrementalLearningJob": "il",
    "LifelongLearningJob": "ll",
    "ObjectSearchService": "objs",
    "ObjectTrackingService": "objt",
    "FeatureExtractionService": "fe",
    "ReidJob": "reid",
    "VideoAnalyticsJob": "va",
}

_READY = '.status.conditions[?(@.type=="Ready")]'
_REFERENCE = {"Ready": f"{_READY}.status", "Reason": f"{_READY}.reason"}
_STAGE = {
    "Stage": ".status.conditions[-1].stage",
    "State": ".status.conditions[-1].type",
    "Reason": ".status.conditions[-1].reason",
}
_SERVICE = {
    "Running": '.status.conditions[?(@.type=="Running")].status',
    "Reason": ".status.reason",
    "Active": ".status.active",
    "Failed": ".status.failed",
}
_JOB = {
    "Phase": ".status.phase",
    "Reason": ".status.reason",
    "Active": ".status.active",
    "Succeeded": ".status.succeeded",
    "Failed": ".status.failed",
}
_COLUMNS: Mapping[str, Mapping[str, str]] = {
    "Dataset": {"Node": ".spec.nodeName", "Samples": ".status.numberOfSamples", **_REFERENCE},
    "Model": {
        **_REFERENCE,
        "Up-to-date": ".status.rollout.progress",
        "Serving": ".status.rollout.servingSites",
        "Rollout": ".status.rollout.phase",
    },
    "IncrementalLearningJob": _STAGE,
    "LifelongLearningJob": _STAGE,
}
_WIDE_COLUMNS: Mapping[str, Mapping[str, str]] = {
    "Dataset": {"URL": ".spec.url", "Message": f"{_READY}.message"},
    "Model": {"URL": ".spec.url", "Message": f"{_READY}.message"},
    "IncrementalLearningJob": {"Message": ".status.conditions[-1].message"},
    "LifelongLearningJob": {"Message": ".status.conditions[-1].message"},
}


def crds() -> list[dict[str, Any]]:
    """Return the definitions of all Sedna kinds as new dicts."""
    found: list[dict[str, Any]] = msgspec.json.decode(_generate())
    return found


@cache
def _generate() -> bytes:
    return msgspec.json.encode([_definition(kind, type_) for kind, type_ in KINDS.items()])


def _definition(kind: str, type_: type[CustomResource]) -> dict[str, Any]:
    return crd(
        type_,
        short_names=[_SHORT_NAMES[kind]] if kind in _SHORT_NAMES else [],
        categories=[CATEGORY],
        columns=_COLUMNS.get(kind, _SERVICE if kind.endswith("Service") else _JOB),
        wide_columns=_WIDE_COLUMNS.get(kind, {"Message": ".status.message"}),
    )
