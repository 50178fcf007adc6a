"""Kubernetes clients, and object caches that stay in sync with an API server.

A `SharedInformer` (usually from a `SharedInformerFactory`) lists and watches one kind, keeps an indexed cache of its
objects and notifies handlers of changes. Errors are in `informers.errors`, test helpers in `informers.testing`.

.. code-block:: python

    from informers import Client, SharedInformerFactory

    with Client.from_kubeconfig() as client, SharedInformerFactory(client) as factory:
        namespaces = factory.informer("v1", "Namespace")
        namespaces.add_event_handler(on_delete=lambda obj, _: print("deleted", obj.key))
        factory.wait_for_sync(timeout=30)
        print(namespaces.lister.get("default").name)  # reads the cache, not the server
"""

from informers.cache.backoff import BackoffConfig
from informers.cache.columns import IndexFunction
from informers.cache.delta_fifo import Delta, DeltaFIFO, Deltas, DeltaType, Tombstone
from informers.cache.event import Event, EventType, Reason
from informers.cache.factory import SharedInformerFactory
from informers.cache.handlers import HandlerStatistics, Registration
from informers.cache.indexer import NAMESPACE_INDEX, Indexer, field_index
from informers.cache.lister import Lister
from informers.cache.projection import Projection
from informers.cache.reflector import Reflector
from informers.cache.reflector_core import ReflectorConfig
from informers.cache.shared_informer import SharedInformer
from informers.cache.sink import Sink
from informers.cache.status import InformerStatus, ReflectorStatus
from informers.cache.wait_for_sync import wait_for_sync
from informers.errors import (
    AlreadyExistsError,
    ApiError,
    BadRequestError,
    ClientClosed,
    CommandError,
    ConfigError,
    ConflictError,
    ConnectionRefused,
    ConnectionReset,
    DnsError,
    ExpiredError,
    FIFOClosed,
    ForbiddenError,
    GoneError,
    InformerInherited,
    InformersError,
    InformerStopped,
    InternalError,
    InvalidError,
    InvalidNameError,
    KindNotFoundError,
    MalformedObjectError,
    MalformedResponseError,
    MethodNotAllowedError,
    NotAcceptableError,
    NotFoundError,
    RequestError,
    RequestTimeout,
    ScopeError,
    SelectorError,
    ServerTimeoutError,
    ServiceUnavailableError,
    SyncError,
    SyncTimeout,
    Timeout,
    TlsError,
    TooManyRequestsError,
    TransportError,
    UnauthorizedError,
    UnknownIndex,
    UnsupportedMediaTypeError,
    YAMLError,
)
from informers.key import KeyLike, ObjectKey
from informers.kinds import GroupVersionKind
from informers.list_watch import ListWatch, ObjectList, WatchEvent, WatchStream
from informers.objects.models import Kind, ObjectLike, kind_of, to_json
from informers.objects.object import Object, OwnerReference
from informers.objects.selectors import FieldSelector, LabelSelector
from informers.objects.views import Json, MappingView, thaw
from informers.rest.client import Client
from informers.rest.request import CommandResult, ResourceInfo
from informers.rest.resource import Resource
from informers.rest.retry import retry_on_conflict
from informers.transport.config.impersonation import Impersonation
from informers.transport.trace import RequestTrace

_MARKER = "This package is part of the distribution pysedna."  # see pysedna/hiding.py

__all__ = [
    "AlreadyExistsError",
    "ApiError",
    "BackoffConfig",
    "BadRequestError",
    "Client",
    "ClientClosed",
    "CommandError",
    "CommandResult",
    "ConfigError",
    "ConflictError",
    "ConnectionRefused",
    "ConnectionReset",
    "Delta",
    "DeltaFIFO",
    "DeltaType",
    "Deltas",
    "DnsError",
    "Event",
    "EventType",
    "ExpiredError",
    "FIFOClosed",
    "FieldSelector",
    "ForbiddenError",
    "GoneError",
    "GroupVersionKind",
    "HandlerStatistics",
    "Impersonation",
    "IndexFunction",
    "Indexer",
    "InformerStatus",
    "InformerInherited",
    "InformerStopped",
    "InformersError",
    "InternalError",
    "InvalidError",
    "InvalidNameError",
    "Json",
    "KeyLike",
    "KindNotFoundError",
    "Kind",
    "LabelSelector",
    "ListWatch",
    "Lister",
    "Projection",
    "MalformedObjectError",
    "MalformedResponseError",
    "MappingView",
    "MethodNotAllowedError",
    "NAMESPACE_INDEX",
    "NotAcceptableError",
    "NotFoundError",
    "Object",
    "ObjectKey",
    "ObjectLike",
    "ObjectList",
    "OwnerReference",
    "ReflectorConfig",
    "Reason",
    "Reflector",
    "ReflectorStatus",
    "Registration",
    "RequestError",
    "RequestTimeout",
    "RequestTrace",
    "Resource",
    "ResourceInfo",
    "ScopeError",
    "SelectorError",
    "ServerTimeoutError",
    "ServiceUnavailableError",
    "SharedInformer",
    "SharedInformerFactory",
    "Sink",
    "SyncError",
    "SyncTimeout",
    "Timeout",
    "TlsError",
    "Tombstone",
    "TooManyRequestsError",
    "TransportError",
    "UnauthorizedError",
    "UnknownIndex",
    "UnsupportedMediaTypeError",
    "WatchEvent",
    "WatchStream",
    "YAMLError",
    "field_index",
    "kind_of",
    "retry_on_conflict",
    "thaw",
    "to_json",
    "wait_for_sync",
]
