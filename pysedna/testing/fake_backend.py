"""`FakeBackend`: answers the requests of a `FakeClient` from the store in memory.

The store implements the API semantics (versions, conflicts, finalizers, selectors, pages, compaction). This module adds
a lock, injected failures, a record of all requests, and watch streams that wait for events.
"""

from __future__ import annotations

import itertools
import json
import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from typing import Any

import msgspec

from informers.errors import (
    ApiError,
    BadRequestError,
    ClientClosed,
    KindNotFoundError,
    MethodNotAllowedError,
    UnsupportedMediaTypeError,
)
from informers.key import ObjectKey
from informers.list_watch import Outage, WatchListSupport, WatchStream
from informers.objects.timestamps import rfc3339
from informers.objects.views import Json
from informers.redaction import is_secret_path, redact, redact_secret_message, redact_status
from informers.rest.decoder import ObjectDecoder
from informers.rest.request import Request, ResourceInfo
from informers.transport.connection import Cancellation
from pysedna.apiserver.builtin.binding import bound
from pysedna.apiserver.builtin.defaults import completed, defaulted
from pysedna.apiserver.builtin.kinds import BUILT_IN
from pysedna.apiserver.builtin.reading import read
from pysedna.apiserver.builtin.rules import hooks
from pysedna.apiserver.builtin.shapes import shape_of
from pysedna.apiserver.registry.managed_fields import Writer, server_side_apply, update_managed_fields, with_managers
from pysedna.apiserver.registry.patches import merge_patch
from pysedna.apiserver.registry.strategic_merge import strategic_merge
from pysedna.apiserver.store import DeleteOptions, Event, ResourceType, Store, Stored, invalid
from pysedna.apiserver.store.failures import unknown_fields, unreadable_patch
from pysedna.apiserver.store.naming import metadata_problems
from pysedna.testing.fake_stream import FakeStream
from workqueue.clock import Clock
from workqueue.fork import after_fork

__all__ = ["Action", "FakeBackend"]

SERVER = "fake://store"
_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch")
_LETTERS = "bcdfghjklmnpqrstvwxz2456789"
_ACCEPTED = (
    "pysedna.testing.FakeClient does not support {} for this kind: use pysedna.localcluster.LocalCluster or a real"
    " API server"
)


@dataclass(frozen=True, slots=True)
class Action:
    """One request to a fake client. `body` is the decoded object, patch or options, as new plain data.

    `verb` is the Kubernetes verb: create, get, list, watch, update, patch, delete or deletecollection.
    """

    verb: str
    api_version: str
    kind: str
    key: ObjectKey
    subresource: str = ""
    body: Any = None
    query: Mapping[str, str] = field(default_factory=dict)

    @property
    def is_write(self) -> bool:
        """Whether the request was a write."""
        return self.verb not in ("get", "list", "watch")

    def __str__(self) -> str:
        return f"{self.verb} {self.kind}{'/' if self.subresource else ''}{self.subresource} {self.key}"


@dataclass(slots=True)
class _Failure:
    verb: str
    kind: str
    error: Exception
    times: int
    applied: bool


class FakeBackend:
    """Implements `Backend`. Thread-safe. `changed` is the lock of the store, and is notified after each change."""

    def __init__(
        self, kinds: Iterable[ResourceType], objects: Iterable[Json], *, clock: Clock, now: Callable[[], float]
    ) -> None:
        self.changed = threading.Condition()
        self.actions: list[Action] = []
        self.outage = Outage()
        self._clock = clock
        self._now = now
        self._kinds = {(kind.api_version, kind.kind): kind for kind in kinds}
        self._failures: list[_Failure] = []
        self._streams: set[FakeStream] = set()
        self._closed = False
        self._uids = itertools.count(1)
        self._names = itertools.count()
        present = [self._identified(obj, version) for version, obj in enumerate(objects, start=1)]
        versions = [int(obj["metadata"]["resourceVersion"]) for obj in present]
        self.store = Store(
            now=now,
            new_uid=self._new_uid,
            new_suffix=self._new_suffix,
            version=max(versions, default=1),
            committed=self._committed,
        )
        for kind in self._kinds.values():
            self.store.register(kind, hooks(kind, self.store))
        for obj in present:
            self.store.restore(self._kinds[obj["apiVersion"], obj["kind"]], [obj])
        after_fork(self, FakeBackend._after_fork)

    def _after_fork(self) -> None:
        self.changed = threading.Condition()

    def _identified(self, obj: Json, version: int) -> Json:
        """Return an initial object with the fields that a server would set, unless the test has set them."""
        kind = self._kinds[obj["apiVersion"], obj["kind"]]
        obj = completed(kind, defaulted(kind, read(kind, obj)[0]))
        problems = [*metadata_problems(kind, obj["metadata"])]
        if problems:
            raise invalid(kind.group, kind.kind, obj["metadata"]["name"], problems)
        metadata = {"uid": self._new_uid(), "resourceVersion": str(version), **obj["metadata"]}
        metadata.setdefault("creationTimestamp", "2026-01-01T00:00:00Z")
        if kind.generation:
            metadata.setdefault("generation", 1)
        return {**obj, "metadata": metadata}

    def _new_uid(self) -> str:
        return f"00000000-0000-4000-8000-{next(self._uids):012x}"

    def _new_suffix(self) -> str:
        number, letters = next(self._names), ""
        for _ in range(5):
            number, digit = divmod(number, len(_LETTERS))
            letters = _LETTERS[digit] + letters
        return letters

    def _committed(self, event: Event) -> None:
        self.changed.notify_all()

    # --- for tests

    def fail_next(self, verb: str, kind: str, error: Exception, *, times: int, applied: bool) -> None:
        """See `FakeClient.fail_next`."""
        verb = "update" if verb == "replace" else verb
        if verb not in (*_VERBS, "*"):
            raise ValueError(f"unknown verb {verb!r}: expected {', '.join(_VERBS)} or *")
        with self.changed:
            self._failures.append(_Failure(verb, kind, error, times, applied))

    def kind(self, api_version: str, kind: str) -> ResourceType:
        """Return the type of a kind. Raises KindNotFoundError."""
        found = self._kinds.get((api_version, kind))
        if found is None:
            raise KindNotFoundError(
                f"the fake client does not know {kind} in {api_version}: add it with FakeClient(kinds=[...])",
                verb="discover",
                resource=f"{kind} in {api_version}",
            )
        return found

    def drop_watches(self, error: Exception | None) -> None:
        """See `FakeClient.drop_watches`."""
        with self.changed:
            for stream in list(self._streams):
                stream.end(error)

    # --- Backend

    @property
    def server(self) -> str:
        """See `Backend.server`."""
        return SERVER

    @property
    def namespace(self) -> str:
        """See `Backend.namespace`."""
        return "default"

    def watch_list_support(self, resource: str) -> WatchListSupport:
        """See `Backend.watch_list_support`."""
        return WatchListSupport()

    def cancel_scope(self, cancellation: Cancellation) -> AbstractContextManager[None]:
        """See `Backend.cancel_scope`. No request ever waits here, so there is nothing to cancel."""
        return nullcontext()

    def resolve(self, api_version: str, *, kind: str = "", plural: str = "", timeout: float | None) -> ResourceInfo:
        """See `Backend.resolve`."""
        if kind:
            return _info(self.kind(api_version, kind))
        for one in self._kinds.values():
            if (one.api_version, one.plural) == (api_version, plural):
                return _info(one)
        return _info(self.kind(api_version, plural))

    def resources(self, timeout: float | None) -> list[ResourceInfo]:
        """See `Backend.resources`."""
        return [_info(kind) for kind in self._kinds.values()]

    def call(self, request: Request, timeout: float | None) -> bytes:
        """See `Backend.call`."""
        with self.changed:
            failure = self._begin(request)
            if failure is not None and not failure.applied:
                raise failure.error
            try:
                body = self._answer(request, self.kind(request.info.api_version, request.info.kind))
            except ApiError as error:
                raise _client_error(error, request) from None
            if failure is not None:
                raise failure.error
            return body

    def watch(
        self, request: Request, decoder: ObjectDecoder, *, timeout: float | None, seconds: float | None
    ) -> WatchStream:
        """See `Backend.watch`."""
        kind = self.kind(request.info.api_version, request.info.kind)
        query = request.query
        with self.changed:
            failure = self._begin(request)
            if failure is not None:
                raise failure.error
            initial = query.get("sendInitialEvents")
            watch = self.store.watch(
                kind,
                namespace=request.namespace or None,
                resource_version=query.get("resourceVersion"),
                resource_version_match=query.get("resourceVersionMatch"),
                send_initial_events=None if initial is None else initial == "true",
                allow_bookmarks=query.get("allowWatchBookmarks") == "true",
                **_selectors(query),
            )
            stream = FakeStream(
                self.changed, watch.poll, decoder, render=_rendering(request), clock=self._clock, seconds=seconds,
                closed=self._streams.discard,
            )  # fmt: skip
            self._streams.add(stream)
            return stream

    def raw(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None,
        body: bytes | None,
        headers: Mapping[str, str] | None,
        timeout: float | None,
    ) -> bytes:
        """Supports ``/version`` and the health endpoints; any other path is a 404."""
        if method == "GET" and path == "/version":
            return b'{"major":"1","minor":"0","gitVersion":"v1.0.0-fake"}'
        if method == "GET" and path in ("/healthz", "/livez", "/readyz"):
            return b"ok"
        raise ApiError("the fake client does not serve this path", status=404, verb="raw", resource=path)

    def close(self) -> None:
        """See `Backend.close`."""
        with self.changed:
            self._closed = True
            for stream in list(self._streams):
                stream.end(ClientClosed("the fake client is closed"))

    # --- responses

    def _begin(self, request: Request) -> _Failure | None:
        if self._closed:
            raise ClientClosed("the fake client is closed")
        verb = "patch" if request.verb == "apply" else request.verb
        body = None if request.body is None else json.loads(request.body)
        key = ObjectKey(request.namespace, request.name or _name_in(body))
        self.actions.append(
            Action(
                verb, request.info.api_version, request.info.kind, key, request.subresource, body, dict(request.query)
            )
        )
        for failure in self._failures:
            if failure.verb in (verb, "*") and failure.kind in (request.info.kind, "*"):
                failure.times -= 1
                if failure.times == 0:
                    self._failures.remove(failure)
                return failure
        return None

    def _answer(self, request: Request, kind: ResourceType) -> bytes:
        render = _rendering(request)
        dry_run = request.query.get("dryRun") == "All"
        key = ObjectKey(request.namespace, request.name)
        match request.verb:
            case "get":
                self._subresource(kind, request.subresource)
                return render(self.store.get(kind, key, resource_version=request.query.get("resourceVersion")))
            case "list":
                return self._list(request, kind, render)
            case "create" if request.subresource == "binding" and kind.kind == "Pod":
                return self._bind(kind, key, _body(request), dry_run)
            case "create" if not request.subresource:
                obj = with_managers(_object(request, kind, _body(request)), None)
                return render(self.store.create(kind, obj, namespace=request.namespace, dry_run=dry_run))
            case "update":
                subresource = self._subresource(kind, request.subresource)
                obj = self._tracked(request, kind, key, _object(request, kind, _body(request)))
                return render(self.store.update(kind, key, obj, subresource=subresource, dry_run=dry_run))
            case "patch":
                return render(self._patch(request, kind, key, dry_run))
            case "apply":
                return render(self._apply(request, kind, key, dry_run))
            case "delete":
                deletion = self.store.delete(kind, key, _delete_options(request), dry_run=_is_dry(request))
                return _success(kind, key) if deletion.gone else render(deletion.stored)
            case "deletecollection":
                self.store.delete_collection(
                    kind,
                    _delete_options(request),
                    namespace=request.namespace or None,
                    dry_run=_is_dry(request),
                    **_selectors(request.query),
                )
                return _success(kind, key)
        raise MethodNotAllowedError(f"the fake client does not support {request.verb} for {request.resource}")

    def _subresource(self, kind: ResourceType, name: str) -> str | None:
        if name and name not in kind.subresources:
            raise KindNotFoundError(f"the server does not serve {kind.plural}/{name} in {kind.api_version}")
        return name or None

    def _list(self, request: Request, kind: ResourceType, render: Callable[[Stored], bytes]) -> bytes:
        query = request.query
        limit = query.get("limit")
        found = self.store.list(
            kind,
            namespace=request.namespace or None,
            limit=int(limit) if limit else None,
            continue_=query.get("continue"),
            resource_version=query.get("resourceVersion"),
            resource_version_match=query.get("resourceVersionMatch"),
            **_selectors(query),
        )
        metadata: Json = {"resourceVersion": str(found.version), "continue": found.continue_}
        if found.remaining is not None:
            metadata["remainingItemCount"] = found.remaining
        head = {"kind": f"{kind.kind}List", "apiVersion": kind.api_version, "metadata": metadata}
        return msgspec.json.encode(head)[:-1] + b',"items":[' + b",".join(map(render, found.items)) + b"]}"

    def _patch(self, request: Request, kind: ResourceType, key: ObjectKey, dry_run: bool) -> Stored:
        subresource = self._subresource(kind, request.subresource)
        current = self.store.get(kind, key).object
        match request.content_type:
            case "application/merge-patch+json":
                patched = merge_patch(current, _body(request))
            case "application/strategic-merge-patch+json" if (kind.api_version, kind.kind) in BUILT_IN:
                patched = strategic_merge(current, _body(request), shape_of(kind))
            case _:
                raise UnsupportedMediaTypeError(_ACCEPTED.format(request.content_type))
        try:
            obj = _object(request, kind, patched)
        except BadRequestError as error:
            raise unreadable_patch(patched, error) from error
        obj = self._tracked(request, kind, key, obj)
        return self.store.update(kind, key, obj, subresource=subresource, dry_run=dry_run)

    def _apply(self, request: Request, kind: ResourceType, key: ObjectKey, dry_run: bool) -> Stored:
        subresource = self._subresource(kind, request.subresource)
        current = self.store.get(kind, key) if subresource else self.store.find(kind, key)
        old = None if current is None else current.object
        force = request.query.get("force") == "true"
        obj = _object(request, kind, server_side_apply(kind, old, _body(request), self._writer(request), force=force))
        if current is None:
            obj["metadata"].pop("resourceVersion", None)  # a precondition only if the object exists
            return self.store.create(kind, obj, namespace=request.namespace, dry_run=dry_run)
        return self.store.update(kind, key, obj, subresource=subresource, dry_run=dry_run)

    def _tracked(self, request: Request, kind: ResourceType, key: ObjectKey, obj: Json) -> Json:
        """Return the object with the managers of its fields, if a manager has ever applied it."""
        return update_managed_fields(kind, self.store.get(kind, key).object, obj, self._writer(request))

    def _writer(self, request: Request) -> Writer:
        return Writer(request.query.get("fieldManager", "unknown"), request.subresource, rfc3339(self._now()))

    def _bind(self, kind: ResourceType, key: ObjectKey, binding: Json, dry_run: bool) -> bytes:
        pod = bound(kind, self.store.get(kind, key), binding, self._now())
        self.store.update(kind, key, pod, subresource="binding", dry_run=dry_run)
        return _success(kind, key)


def _info(kind: ResourceType) -> ResourceInfo:
    return ResourceInfo(
        kind.api_version,
        kind.kind,
        kind.plural,
        kind.namespaced,
        kind.kind.lower(),
        _VERBS,
        (),
        kind.subresources,
    )


def _rendering(request: Request) -> Callable[[Stored], bytes]:
    return _metadata_only if "as=PartialObjectMetadata" in request.accept else lambda stored: stored.raw


def _metadata_only(stored: Stored) -> bytes:
    partial = {
        "kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": stored.object["metadata"],
    }  # fmt: skip
    return msgspec.json.encode(partial)


def _selectors(query: Mapping[str, str]) -> dict[str, str | None]:
    return {"label_selector": query.get("labelSelector"), "field_selector": query.get("fieldSelector")}


def _body(request: Request) -> Json:
    decoded: Json = json.loads(request.body or b"{}")
    return decoded


def _object(request: Request, kind: ResourceType, body: Json) -> Json:
    """Return the object in a request body, as the API server reads it, with its defaults."""
    obj, dropped = read(kind, body)
    if dropped and request.query.get("fieldValidation") == "Strict":
        raise unknown_fields(kind, dropped)
    return defaulted(kind, obj)


def _name_in(body: Any) -> str:
    metadata = body.get("metadata") if isinstance(body, dict) else None
    name = metadata.get("name") if isinstance(metadata, dict) else None
    return name if isinstance(name, str) else ""


def _delete_options(request: Request) -> DeleteOptions:
    options = _body(request)
    preconditions = options.get("preconditions") or {}
    return DeleteOptions(
        options.get("propagationPolicy"),
        options.get("gracePeriodSeconds"),
        preconditions.get("uid"),
        preconditions.get("resourceVersion"),
    )


def _is_dry(request: Request) -> bool:
    return bool(_body(request).get("dryRun"))


def _success(kind: ResourceType, key: ObjectKey) -> bytes:
    details = {"name": key.name, "group": kind.group, "kind": kind.plural}
    return msgspec.json.encode(
        {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details}
    )


def _client_error(error: ApiError, request: Request) -> ApiError:
    """Turn an error of the store into what a real client raises: it names the request and quotes no secrets."""
    is_secret = request.is_write and is_secret_path(request.path)
    status = redact_status(error.to_status(), redact_secret_message if is_secret else redact)
    error.message, error.details = status["message"], status.get("details", {})
    error.args = (error.message,)
    error.verb, error.resource, error.key = request.verb, request.resource, request.key
    return error
