"""`GroupVersionKind`, and constants for common built-in kinds."""

from typing import NamedTuple


class GroupVersionKind(NamedTuple):
    """The type of an object, like apimachinery's ``schema.GroupVersionKind``.

    Wherever a `GroupVersionKind` is expected, a plain ``(api_version, kind)`` tuple is accepted too.

    >>> GroupVersionKind("apps/v1", "Deployment").group
    'apps'

    :param api_version: ``group/version``, or only the version for the core group
    :param kind: the name of the kind, such as "Deployment"
    """

    api_version: str
    kind: str

    @property
    def group(self) -> str:
        """The API group; empty for the core group."""
        return self.api_version.rpartition("/")[0]


NAMESPACE = GroupVersionKind("v1", "Namespace")
NODE = GroupVersionKind("v1", "Node")
POD = GroupVersionKind("v1", "Pod")
SECRET = GroupVersionKind("v1", "Secret")
SERVICE = GroupVersionKind("v1", "Service")
SERVICE_ACCOUNT = GroupVersionKind("v1", "ServiceAccount")
DEPLOYMENT = GroupVersionKind("apps/v1", "Deployment")
JOB = GroupVersionKind("batch/v1", "Job")
AUTOSCALER = GroupVersionKind("autoscaling/v2", "HorizontalPodAutoscaler")
CRD = GroupVersionKind("apiextensions.k8s.io/v1", "CustomResourceDefinition")
