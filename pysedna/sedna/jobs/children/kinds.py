"""API version and kind of the objects that jobs consist of or refer to."""

from __future__ import annotations

from informers.kinds import GroupVersionKind
from pysedna.sedna.api.common import API_VERSION

MODEL = GroupVersionKind(API_VERSION, "Model")
DATASET = GroupVersionKind(API_VERSION, "Dataset")
