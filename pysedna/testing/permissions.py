"""Checks that a manager declares RBAC permissions for all the requests that it sends.

A request for which the manager lacks a permission is noted, and is sent anyway. If such a request were rejected, the
reconcile might stop there and never send its later requests, which might lack permissions too. Sending every request
lets a single test run find all missing permissions, and list them in one failure.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple, cast

import msgspec

from informers import Client, CommandResult, FieldSelector, WatchStream
from informers.rest import Backend, Command, ObjectDecoder, Request
from pysedna.controller import Manager
from pysedna.controller.rbac.declarations import Permit
from pysedna.controller.rbac.permission import RBAC_GROUP, Permission, allows, verb_order
from pysedna.controller.rbac.resources import Resources
from pysedna.controller.rbac.roles import BINDINGS, ROLES, role_permit

# Every authenticated user may create these kinds, through the ClusterRole system:basic-user.
_FOR_ALL_USERS = ("SelfSubjectAccessReview", "SelfSubjectReview", "SelfSubjectRulesReview")
# To bind a role, a user needs either the verb "bind" on the role or all permissions that the role grants. This module
# cannot check the second condition for a built-in role, because the role's permissions vary between clusters. So it
# requires the verb "bind" for built-in roles.
_BUILT_IN_ROLES = re.compile(
    "ClusterRole/(view|edit|admin|cluster-admin|system:.*)|Role/extension-apiserver-authentication-reader"
)


class Access(NamedTuple):
    """The attributes of a request that the API server passes to its authorizer."""

    kind: tuple[str, str]
    subresource: str
    verb: str
    namespace: str
    name: str


class Grant(NamedTuple):
    """The check that the API server makes to prevent privilege escalation when a user writes or binds a role.

    The user needs either the permission `verb` ("escalate" or "bind") on the role, or all of the role's `rules`.
    """

    verb: Permission
    rules: tuple[Permission, ...] | None  # None if the rules of the role are not known


class AccessLog:
    """Records which permissions are needed by the requests of a client. To record a client, wrap it with `observe`.

    Requests sent with `Client.raw` are not recorded. Thread-safe.
    """

    def __init__(self) -> None:
        self._causes: dict[Access, str] = {}  # maps each access to a description of the first request that needed it
        self._grants: dict[Grant, str] = {}

    def observe(self, client: Client) -> Client:
        """Return a client that sends its requests through `client`, and records them in this log."""
        return client.wrap(lambda backend: cast(Backend, _ObservedBackend(backend, self)))

    def record(self, request: Request, accesses: Iterator[Access]) -> None:
        """Record the permissions (`accesses`) that `request` needs.

        If the request writes a role or binds a built-in role, also record its privilege escalation check (`Grant`).
        """
        target = request.key or request.namespace
        cause = f"{request.verb} {request.resource} {target}".rstrip()
        for access in accesses:
            self._causes.setdefault(access, cause)
        if grant := _grant(request):
            self._grants.setdefault(grant, cause)

    def assert_permitted(self, manager: Manager) -> None:
        """Raise AssertionError unless the permissions of `manager` allow all recorded requests.

        The error message lists the `manager.permit` calls that are missing.
        """
        __tracebackhide__ = True
        served = manager.client.resources()
        resources, granted = Resources(served), set(manager.permissions(served))
        missing: dict[tuple[tuple[str, str], str], dict[str, str]] = defaultdict(dict)
        for access, cause in self._causes.copy().items():
            names = [access.name] if access.name else []
            permit = Permit(access.kind, [access.verb], access.namespace, access.subresource, names)
            if not all(allows(granted, required) for required in permit.permissions(resources, None)):
                keywords = _keywords(access, manager, namespaced=resources[access.kind].namespaced)
                missing[access.kind, keywords].setdefault(access.verb, cause)
        lines = [_declaration(kind, keywords, causes) for (kind, keywords), causes in sorted(missing.items())]
        forbidden = (_for_grant(*item) for item in self._grants.copy().items() if not _may_grant(granted, item[0]))
        if lines := [*lines, *dict.fromkeys(forbidden)]:
            heading = "RBAC would forbid requests that the manager has sent. Add to its setup:"
            raise AssertionError("\n    ".join([heading, *lines]))


def unobserved(client: Client) -> Client:
    """Return a client whose requests are not recorded, even if `client` is a result of `AccessLog.observe`."""
    return client.wrap(lambda backend: backend.observed if isinstance(backend, _ObservedBackend) else backend)


def _keywords(access: Access, manager: Manager, *, namespaced: bool) -> str:
    text = f', subresource="{access.subresource}"' if access.subresource else ""
    limit = manager.namespaces
    if namespaced and limit and access.namespace not in limit:
        text += f', namespace="{access.namespace}"' if access.namespace else ", namespace=ALL_NAMESPACES"
    return text


def _declaration(kind: tuple[str, str], keywords: str, causes: dict[str, str]) -> str:
    verbs = sorted(causes, key=verb_order)
    quoted = ", ".join(f'"{verb}"' for verb in verbs)
    return f'manager.permit(("{kind[0]}", "{kind[1]}"), {quoted}{keywords})  # for: {causes[verbs[0]]}'


class _ObservedBackend:
    """A `Backend` that passes requests on to another backend, and records them in an `AccessLog`."""

    def __init__(self, backend: Backend, log: AccessLog) -> None:
        self.observed = backend
        self._log = log

    def __getattr__(self, name: str) -> Any:
        return getattr(self.observed, name)

    def call(self, request: Request, timeout: float | None) -> bytes:
        self._log.record(request, _accesses(request, "patch" if request.verb == "apply" else request.verb))
        response = self.observed.call(request, timeout)
        if request.verb == "apply" and _may_have_created(request, response):
            self._log.record(request, _accesses(request, "create"))
        return response

    def watch(self, request: Request, decoder: ObjectDecoder, **limits: float | None) -> WatchStream:
        self._log.record(request, _accesses(request, "watch"))
        return self.observed.watch(request, decoder, **limits)

    def exec(self, request: Request, command: Command, timeout: float | None) -> CommandResult:
        # Exec opens a WebSocket with a GET request. Since Kubernetes 1.35, that request also needs the verb "create".
        self._log.record(request, _accesses(request, "get", "create"))
        return self.observed.exec(request, command, timeout)


def _accesses(request: Request, *verbs: str) -> Iterator[Access]:
    if request.info.kind in _FOR_ALL_USERS:
        return
    name = request.name
    if request.verb in ("list", "watch"):
        name = FieldSelector.parse(request.query.get("fieldSelector", "")).exact("metadata.name") or ""
    for verb in verbs:
        yield Access((request.info.api_version, request.info.kind), request.subresource, verb, request.namespace, name)
    if "create" in verbs and request.body and b"blockOwnerDeletion" in request.body:
        for owner in _metadata(request.body).get("ownerReferences") or ():
            if owner.get("blockOwnerDeletion"):  # checked by the admission plugin OwnerReferencesPermissionEnforcement
                kind = (owner["apiVersion"], owner["kind"])
                yield Access(kind, "finalizers", "update", request.namespace, owner["name"])


def _grant(request: Request) -> Grant | None:
    """Return the privilege escalation check for a request that writes a role or binds a built-in role, else None."""
    kind, namespace = request.info.kind, request.namespace
    if request.info.group != RBAC_GROUP or not request.body or request.verb.startswith("delete"):
        return None
    with suppress(TypeError, ValueError):  # the body is a JSON patch, or an object that the server rejects as invalid
        body = {**msgspec.json.decode(request.body), "apiVersion": request.info.api_version, "kind": kind}
        needed = tuple(role_permit(body, namespace).permissions(Resources(()), None))
        if kind in ROLES:
            escalate = Permission(RBAC_GROUP, ROLES[kind], "escalate", request.name, namespace)
            return Grant(escalate, None if body.get("aggregationRule") else needed)
        if kind in BINDINGS and _BUILT_IN_ROLES.fullmatch("{kind}/{name}".format_map(body["roleRef"])):
            return Grant(needed[0], None)
    return None


def _may_grant(granted: set[Permission], grant: Grant) -> bool:
    holds_rules = grant.rules is not None and all(allows(granted, required) for required in grant.rules)
    return holds_rules or allows(granted, grant.verb)


def _for_grant(grant: Grant, cause: str) -> str:
    return f"manager.permit({'binding' if grant.verb.verb == 'bind' else 'role'})  # with the object of: {cause}"


def _may_have_created(apply: Request, response: bytes) -> bool:
    """Return whether a server-side apply request may have created its object.

    The HTTP status code tells a creation from an update, but a `Backend` returns only the body of the response. So this
    function guesses from `managedFields`. A new object has been written by nobody else, so it lists no field manager
    other than the one in the request.
    """
    managers = {entry.get("manager") for entry in _metadata(response).get("managedFields") or ()}
    return not apply.subresource and managers <= {apply.query.get("fieldManager")}


def _metadata(body: bytes) -> dict[str, Any]:
    return msgspec.json.decode(body).get("metadata") or {}
