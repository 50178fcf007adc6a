"""The FeatureExtractionService resource: workers that turn images of objects into feature vectors."""

from pysedna.controller import CustomResource
from pysedna.sedna.api.common import API_VERSION, KeyValue, Reference
from pysedna.sedna.api.workloads import DeploymentWorker, ServiceStatus


class FeatureExtractionServiceSpec(DeploymentWorker, frozen=True, kw_only=True):
    """The model, and the worker that uses it.

    The spec accepts the fields of a Deployment, but of those only `replicas` and `template` are used.
    """

    model: Reference
    kafka_support: bool | None = None


class FeatureExtractionServiceStatus(ServiceStatus, frozen=True, kw_only=True):
    """The observed state of the service, and the metrics that the workers have reported."""

    metrics: list[KeyValue] | None = None


class FeatureExtractionService(CustomResource):
    """A service that extracts features for the re-identification of objects."""

    api_version = API_VERSION
    spec: FeatureExtractionServiceSpec
    status: FeatureExtractionServiceStatus | None = None
