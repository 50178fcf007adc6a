"""The FeatureExtractionService resource: workers that turn images of objects into feature vectors."""

from __future__ import annotations

from pysedna.sedna.api.common import KeyValue, Reference, SednaResource
from pysedna.sedna.api.workloads import DeploymentWorker, ServiceStatus


class FeatureExtractionServiceSpec(DeploymentWorker, frozen=True, kw_only=True):
    """The model, and the worker that uses it. Of the fields of a Deployment, `replicas` and `template` are used."""

    model: Reference
    kafka_support: bool | None = None


class FeatureExtractionServiceStatus(ServiceStatus, frozen=True, kw_only=True):
    """The observed state, and what the workers have reported."""

    metrics: list[KeyValue] | None = None


class FeatureExtractionService(SednaResource, frozen=True, kw_only=True):
    """A service that extracts features for the re-identification of objects."""

    kind: str = "FeatureExtractionService"
    spec: FeatureExtractionServiceSpec
    status: FeatureExtractionServiceStatus | None = None
