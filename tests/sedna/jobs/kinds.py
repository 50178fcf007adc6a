"""Sedna's own kinds of jobs by name, without those of installed plug-ins."""

from collections.abc import Mapping
from typing import Any

from pysedna.sedna.jobs.feature_extraction import FEATURE_EXTRACTION
from pysedna.sedna.jobs.federated_learning import FEDERATED_LEARNING
from pysedna.sedna.jobs.incremental_learning import INCREMENTAL_LEARNING
from pysedna.sedna.jobs.joint_inference import JOINT_INFERENCE
from pysedna.sedna.jobs.lifelong_learning import LIFELONG_LEARNING
from pysedna.sedna.jobs.object_search import OBJECT_SEARCH
from pysedna.sedna.jobs.object_tracking import OBJECT_TRACKING
from pysedna.sedna.jobs.reconcile.job_kind import JobKind
from pysedna.sedna.jobs.reid import REID
from pysedna.sedna.jobs.video_analytics import VIDEO_ANALYTICS

JOB_KINDS: Mapping[str, JobKind[Any]] = {
    kind.name: kind
    for kind in (
        FEDERATED_LEARNING,
        INCREMENTAL_LEARNING,
        LIFELONG_LEARNING,
        JOINT_INFERENCE,
        FEATURE_EXTRACTION,
        OBJECT_SEARCH,
        OBJECT_TRACKING,
        REID,
        VIDEO_ANALYTICS,
    )
}
