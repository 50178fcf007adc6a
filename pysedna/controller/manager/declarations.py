"""`Declarations`: what an operator declares for the cluster: webhooks, conversions and permissions.

A manager only collects these declarations. `pysedna.admission` serves the webhooks and conversions, and
`pysedna manifests` turns the permissions into roles.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypeVar, overload

from informers import Kind
from informers.objects import Namespaces, as_namespace, as_namespaces
from informers.support import checked
from pysedna.controller.errors import DuplicateName
from pysedna.controller.rbac.declarations import Permit, declared_permit
from pysedna.controller.rbac.permission import Permission, without_redundant
from pysedna.controller.rbac.resources import Definition, Resources
from pysedna.controller.rbac.roles import RolePermit
from pysedna.controller.webhooks.conversion import Conversion, check_addition
from pysedna.controller.webhooks.request import AdmissionRequest, Operation
from pysedna.controller.webhooks.webhook import FailurePolicy, Webhook
from workqueue.fork import after_fork

T = TypeVar("T")
S = TypeVar("S")


class Declarations:
    """The base class of `Manager`, with the methods that declare something and start nothing. Thread-safe."""

    def __init__(self, name: str, namespaces: Namespaces) -> None:
        self.name = name
        self.namespaces = as_namespaces(namespaces, "namespaces")
        self._lock = threading.Lock()
        self._webhooks: dict[str, Webhook] = {}  # by path
        self._conversions: list[Conversion] = []
        # Functions, because permits may depend on the scope and the subresources of kinds, which come with the CRDs.
        self._permits: list[Callable[[Resources], Iterable[Permit | RolePermit]]] = []
        after_fork(self, Declarations._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()

    @overload
    def webhook(
        self,
        kind: type[T],
        *,
        default: Callable[[T, AdmissionRequest[T]], None] | None = None,
        validate: Callable[[T, AdmissionRequest[T]], None] | None = None,
        operations: Sequence[Operation] = ("CREATE", "UPDATE"),
        failure_policy: FailurePolicy = "Fail",
    ) -> None: ...
    @overload
    def webhook(
        self,
        kind: tuple[str, str],
        *,
        default: Callable[[dict[str, Any], AdmissionRequest[dict[str, Any]]], None] | None = None,
        validate: Callable[[dict[str, Any], AdmissionRequest[dict[str, Any]]], None] | None = None,
        operations: Sequence[Operation] = ("CREATE", "UPDATE"),
        failure_policy: FailurePolicy = "Fail",
    ) -> None: ...
    @checked
    def webhook(
        self,
        kind: Kind,
        *,
        default: Callable[[Any, AdmissionRequest[Any]], None] | None = None,
        validate: Callable[[Any, AdmissionRequest[Any]], None] | None = None,
        operations: Sequence[Operation] = ("CREATE", "UPDATE"),
        failure_policy: FailurePolicy = "Fail",
    ) -> None:
        """Declare admission webhooks: functions of (object, request) that the API server calls before it stores a kind.

        `pysedna run` serves them on every replica; in a program of your own, call `pysedna.admission.serve_webhooks`.
        They run on several threads at once, may be called repeatedly for one write, and must have no side effects. An
        exception denies the request. They are not called for subresources such as status and scale, nor for an update
        that only removes finalizers from an object that is being deleted.

        :param kind: a model class; or (api_version, kind), for which the functions get dicts
        :param default: changes the object in place. Only its changes are stored: fields that the class lacks are kept,
            and the defaults of the class are not added
        :param validate: calls `AdmissionRequest.deny` for each problem. It sees the object after all defaults
        :param operations: when the functions are called. For "DELETE", `validate` gets the stored object
        :param failure_policy: whether writes fail ("Fail") or pass ("Ignore") while no replica can be reached
        :raises DuplicateName: the kind already has such a function
        :raises TypeError: there is no function, or one is `async` or does not take two arguments
        :raises ValueError: `operations` is empty, or `default` is combined with "DELETE"
        """
        functions = [(function, mutating) for function, mutating in ((default, True), (validate, False)) if function]
        if not functions:
            raise TypeError("webhook: expected default=, validate= or both")
        added = [Webhook(kind, function, mutating, operations, failure_policy) for function, mutating in functions]
        with self._lock:
            if taken := [webhook.path for webhook in added if webhook.path in self._webhooks]:
                raise DuplicateName(f"manager {self.name!r} already has a webhook at {taken[0]}")
            self._webhooks |= {webhook.path: webhook for webhook in added}

    def webhooks(self) -> list[Webhook]:
        """Return the webhooks declared so far, one per function."""
        return [*self._webhooks.values()]

    @checked
    def permit(
        self,
        kind: Kind | object,
        *verbs: str,
        subresource: str = "",
        names: Sequence[str] = (),
        namespace: str | None = None,
    ) -> None:
        """Declare requests that your own code sends, so that `permissions` includes them. This grants nothing.

        It is the counterpart of a ``+kubebuilder:rbac`` marker.

        Kubernetes lets a controller grant only what it holds. So pass each Role or ClusterRole that yours creates, as a
        dict or a model and without verbs: its rules are added as they are. A RoleBinding or ClusterRoleBinding adds
        "bind" on the role that it names. A ClusterRole with an ``aggregationRule`` adds "escalate" and "bind" on its
        name, with which the controller could give itself any permission.

        :param kind: a model class, or (api_version, kind); or a role or a binding
        :param verbs: those of RBAC, such as "get". `Resource.replace` needs "update"; `Resource.apply` needs "patch",
            and "create" for a new object
        :param subresource: such as "status", "scale" or "log"
        :param names: only the objects with these names. RBAC does not know the name in a `Resource.create`
        :param namespace: by default that of the role or binding, or else those of the manager; `ALL_NAMESPACES` for
            all. Ignored for a cluster-scoped kind
        :raises ValueError: a kind has no verb or an unknown one, or a role or binding is invalid
        """
        as_namespace(namespace)
        permit = declared_permit(kind, verbs, namespace, subresource, names)
        self._permits.append(lambda resources: [permit])

    @checked
    def permissions(self, crds: Iterable[Definition] = ()) -> list[Permission]:
        """Return what the controllers, leader election and `permit` need, sorted. Sends no request.

        `rbac_manifests` turns the result into roles and bindings.

        :param crds: the CustomResourceDefinitions of custom kinds, or their `informers.ResourceInfo`. A custom kind
            that is not among them is taken to be namespaced, with the regular English plural as its resource name
        """
        resources = Resources(crds)
        permits = [permit for declared in self._permits for permit in declared(resources)]
        return without_redundant(each for permit in permits for each in permit.permissions(resources, self.namespaces))

    @checked
    def conversion(self, hub: type[T], spoke: type[S], *, to_hub: Callable[[S], T], from_hub: Callable[[T], S]) -> None:
        """Declare how objects convert between two versions of a kind. `pysedna run` serves the conversion webhook.

        A function gets its own copy of an object, and returns the other class with the `spec` filled in. The metadata
        is carried over, and so is the status if both versions have the same schema for it. To keep a value that the
        other version has no field for, add it to the annotations of the argument, and pop it on the way back.

        The functions run on every replica, on several threads, before the caches have synced. They must not make
        requests. If one raises, the request to the API server fails. See `pysedna.testing.assert_round_trips`.

        :param hub: the class of the version that all others convert to and from, usually the stored one
        :param spoke: the class of another version; call this method once for each
        :param to_hub: returns a `hub` for a `spoke`
        :param from_hub: returns a `spoke` for a `hub`
        :raises ValueError: the classes are not two versions of one kind, the kind already has another hub, or the
            spoke already has a conversion
        """
        conversion = Conversion(hub, spoke, to_hub=to_hub, from_hub=from_hub)
        with self._lock:
            check_addition(self._conversions, conversion)
            self._conversions.append(conversion)

    def conversions(self) -> list[Conversion]:
        """Return the conversions declared so far."""
        return [*self._conversions]
