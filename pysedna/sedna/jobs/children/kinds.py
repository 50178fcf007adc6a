"""API version and kind of the objects that jobs consist of or refer to."""

from __future__ import annotations

from typing import TypeAlias

from pysedna.sedna.api.common import API_VERSION

Kind: TypeAlias = tuple[str, str]
"""API version and kind."""

POD: Kind = ("v1", "Pod")
SERVICE: Kind = ("v1", "Service")
DEPLOYMENT: Kind = ("apps/v1", "Deployment")
AUTOSCALER: Kind = ("autoscaling/v2", "HorizontalPodAutoscaler")
MODEL: Kind = (API_VERSION, "Model")
DATASET: Kind = (API_VERSION, "Dataset")
SECRET: Kind = ("v1", "Secret")
