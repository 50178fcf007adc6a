"""Python types for the Sedna resources, and their CustomResourceDefinitions.

This package is **provisional**.

`crds()` returns the definitions to install. `KINDS` maps the name of each kind to its type. To parse an object, call
`from_dict` on its type, such as `FederatedLearningJob`.
"""

from pysedna.sedna.api.common import KeyValue, Reference
from pysedna.sedna.api.crds import KINDS, crds
from pysedna.sedna.api.dataset import Dataset, DatasetSpec, DatasetStatus
from pysedna.sedna.api.feature_extraction import FeatureExtractionService, FeatureExtractionServiceSpec
from pysedna.sedna.api.federated_learning import (
    FederatedLearningJob,
    FederatedLearningJobSpec,
    FederatedLearningJobStatus,
    TrainingWorker,
)
from pysedna.sedna.api.incremental_learning import IncrementalLearningJob, IncrementalLearningJobSpec
from pysedna.sedna.api.joint_inference import (
    HorizontalPodAutoscaling,
    JointInferenceService,
    JointInferenceServiceSpec,
    JointInferenceServiceStatus,
)
from pysedna.sedna.api.lifelong_learning import LifelongLearningJob, LifelongLearningJobSpec
from pysedna.sedna.api.model import Model, ModelSpec, ModelStatus
from pysedna.sedna.api.object_search import ObjectSearchService, ObjectSearchServiceSpec
from pysedna.sedna.api.object_tracking import ObjectTrackingService, ObjectTrackingServiceSpec
from pysedna.sedna.api.reid import ReidJob, ReidJobSpec
from pysedna.sedna.api.video_analytics import VideoAnalyticsJob, VideoAnalyticsJobSpec
from pysedna.sedna.api.workloads import DeploymentWorker, JobWorker

__all__ = [
    "KINDS",
    "Dataset",
    "DatasetSpec",
    "DatasetStatus",
    "DeploymentWorker",
    "FeatureExtractionService",
    "FeatureExtractionServiceSpec",
    "FederatedLearningJob",
    "FederatedLearningJobSpec",
    "FederatedLearningJobStatus",
    "HorizontalPodAutoscaling",
    "IncrementalLearningJob",
    "IncrementalLearningJobSpec",
    "JobWorker",
    "JointInferenceService",
    "JointInferenceServiceSpec",
    "JointInferenceServiceStatus",
    "KeyValue",
    "LifelongLearningJob",
    "LifelongLearningJobSpec",
    "Model",
    "ModelSpec",
    "ModelStatus",
    "ObjectSearchService",
    "ObjectSearchServiceSpec",
    "ObjectTrackingService",
    "ObjectTrackingServiceSpec",
    "Reference",
    "ReidJob",
    "ReidJobSpec",
    "TrainingWorker",
    "VideoAnalyticsJob",
    "VideoAnalyticsJobSpec",
    "crds",
]
