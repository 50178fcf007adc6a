"""The controller runtime: managers, controllers, and helpers for owner references, conditions, finalizers and events.

You write a function `reconcile(obj, context)` that declares what should exist for an object, and pass the function to
`Manager.reconciler`. The `Manager` calls the function when a watched object changes, retries it with backoff when it
raises, and lets only one replica act at a time. `Manager.controller` is the lower-level API, whose function receives
only the key of the object.
"""

from informers.objects import rfc3339
from informers.record import EventRecord, EventRecorder
from leaderelection import NotLeading
from pysedna.controller.children.model.failed_write import FailedWrite
from pysedna.controller.children.model.pause import is_paused
from pysedna.controller.children.model.readiness import Readiness, readiness
from pysedna.controller.children.model.result import Child, Children
from pysedna.controller.context import Context
from pysedna.controller.custom_resource import Condition, CustomResource, HasConditions, ObjectMeta, Status
from pysedna.controller.errors import (
    AddressUnavailable,
    Cancelled,
    ClusterNotFound,
    ClusterUnavailable,
    ControllerError,
    DuplicateName,
    LeadershipLost,
    ManagerStopped,
    OwnershipConflict,
    RunnableFailed,
    ShutdownTimeout,
    TemporaryError,
    TerminalError,
)
from pysedna.controller.function import Reconcile, Reconciler
from pysedna.controller.helpers.conditions import set_condition
from pysedna.controller.helpers.ownership import (
    add_finalizer,
    create_or_update,
    owner_reference,
    remove_finalizer,
    set_controller_reference,
)
from pysedna.controller.loop.client.async_client import AsyncClient, AsyncResource
from pysedna.controller.loop.controller import Controller
from pysedna.controller.loop.processor import ControllerStatus
from pysedna.controller.loop.result import Result
from pysedna.controller.loop.watching.predicates import (
    Predicate,
    all_of,
    any_of,
    field_changed,
    generation_changed,
    label_selector,
    negate,
    owned_by,
    owners,
)
from pysedna.controller.loop.watching.references import named_by
from pysedna.controller.loop.watching.watches import (
    ALL_NAMESPACES,
    LOW_PRIORITY,
    CacheOptions,
    Owns,
    Watch,
    every_object,
)
from pysedna.controller.manager.election import LeaderElection
from pysedna.controller.manager.health import Response
from pysedna.controller.manager.manager import Manager
from pysedna.controller.manager.runnables import Runnable
from pysedna.controller.rbac.permission import Permission, rbac_manifests
from pysedna.controller.tasks import TaskContext
from pysedna.controller.webhooks.conversion import Conversion
from pysedna.controller.webhooks.request import AdmissionRequest
from pysedna.controller.webhooks.webhook import Webhook
from pysedna.crds import crd, rule

__all__ = [
    "ALL_NAMESPACES",
    "LOW_PRIORITY",
    "AddressUnavailable",
    "AdmissionRequest",
    "AsyncClient",
    "AsyncResource",
    "CacheOptions",
    "Cancelled",
    "ClusterNotFound",
    "ClusterUnavailable",
    "Condition",
    "Child",
    "Children",
    "Context",
    "Controller",
    "ControllerError",
    "ControllerStatus",
    "Conversion",
    "CustomResource",
    "DuplicateName",
    "EventRecord",
    "EventRecorder",
    "LeaderElection",
    "LeadershipLost",
    "Manager",
    "ManagerStopped",
    "NotLeading",
    "ObjectMeta",
    "OwnershipConflict",
    "Owns",
    "Permission",
    "Predicate",
    "Readiness",
    "Reconcile",
    "Reconciler",
    "FailedWrite",
    "Response",
    "Result",
    "Runnable",
    "RunnableFailed",
    "ShutdownTimeout",
    "Status",
    "HasConditions",
    "TaskContext",
    "TemporaryError",
    "TerminalError",
    "Watch",
    "Webhook",
    "all_of",
    "any_of",
    "create_or_update",
    "crd",
    "add_finalizer",
    "every_object",
    "field_changed",
    "generation_changed",
    "label_selector",
    "named_by",
    "negate",
    "owned_by",
    "owner_reference",
    "owners",
    "rbac_manifests",
    "readiness",
    "remove_finalizer",
    "rfc3339",
    "rule",
    "set_condition",
    "is_paused",
    "set_controller_reference",
]
