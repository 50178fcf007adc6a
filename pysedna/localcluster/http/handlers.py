"""Handles API requests: finds the resource that a path names, reads the query options, and calls the backend."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

import msgspec
from aiohttp import web

from informers.errors import ApiError, BadRequestError, MethodNotAllowedError, UnsupportedMediaTypeError
from informers.key import ObjectKey
from informers.objects.views import Json
from pysedna.apiserver.registry import patches, protobuf, reviews, scale
from pysedna.apiserver.registry.backend import Registry, WriteOptions, decoding, read_json
from pysedna.apiserver.registry.kinds import Kind
from pysedna.apiserver.registry.writes import Writes
from pysedna.apiserver.store import DeleteOptions, FieldError, Stored, Watch, invalid
from pysedna.apiserver.store.failures import invalid_options, no_such_resource
from pysedna.localcluster.http.pod_access import PodAccess
from pysedna.localcluster.http.representations import View, negotiate
from pysedna.localcluster.http.watch_responses import Hub, stream
from pysedna.localcluster.http.webhook_calls import Caller
from pysedna.serving.json_size import check_decoded_size

_MAX_DECODED = 64 << 20
MAX_BODY = 3 << 20
_WATCH_SECONDS = 1800.0
_MAX_MANAGER = 128
_VERBS = {"DELETE": "Delete", "PATCH": "Patch", "POST": "Create", "PUT": "Update"}
_UNSUPPORTED = ("attach", "eviction", "exec", "log", "portforward")
_USE_REAL = "not supported by the embedded cluster, use a real API server"


@dataclass(frozen=True, slots=True)
class Target:
    """The object or, without a name, the collection that a path names. An empty namespace means all namespaces."""

    kind: Kind
    namespace: str = ""
    name: str = ""
    subresource: str | None = None

    @property
    def key(self) -> ObjectKey:
        return self.kind.resource.key(self.namespace, self.name)


class Handlers:
    """Handles the requests for resources of one backend. `bookmark_interval` and `stall` are seconds."""

    def __init__(
        self,
        backend: Registry,
        hub: Hub,
        *,
        bookmark_interval: float = 10.0,
        stall: float = 30.0,
        pod_access: PodAccess | None = None,
    ) -> None:
        self._backend = backend
        self._writes = Writes(backend, Caller(backend.store).call)
        self._hub = hub
        self._bookmark_interval = bookmark_interval
        self._stall = stall
        self._pod_access = pod_access

    async def handle(self, request: web.BaseRequest, body: bytes, warnings: list[str]) -> web.StreamResponse:
        """Handle a request below /api or /apis, and add warnings for the client to `warnings`. Raises `ApiError`."""
        target = self._target(request.path)
        query, method = request.query, request.method
        timeout = _number(query, "timeoutSeconds")
        if target.subresource in _UNSUPPORTED and target.kind.resource.kind == "Pod":
            return await self._access_pod(request, target, target.subresource)
        if target.subresource and target.subresource not in target.kind.subresources:
            raise no_such_resource()
        if target.kind.review and (method != "POST" or target.name):
            raise _not_allowed()
        if method == "GET":
            if _flag(query, "watch") and not target.name:
                return await self._watch(request, target, float(timeout or _WATCH_SECONDS))
            return self._read(request, target)
        if request.content_type != protobuf.MEDIA_TYPE:
            _check_size(body)
        options = _write_options(request, warnings)
        if method == "POST" and (not target.name or target.subresource == "binding"):
            return await self._create(request, target, body, options)
        if method == "PUT" and target.name and target.subresource != "binding":
            return await self._replace(request, target, body, options)
        if method == "PATCH" and target.name and target.subresource not in ("binding", "finalize"):
            return await self._patch(request, target, body, options)
        if method == "DELETE" and target.subresource is None:
            return await self._delete(request, target, body, options)
        raise _not_allowed()

    async def _access_pod(self, request: web.BaseRequest, target: Target, subresource: str) -> web.StreamResponse:
        def read() -> Json:
            return self._backend.store.get(target.kind.resource, target.key).object

        if self._pod_access is not None and self._pod_access.serves(read(), subresource):
            return await self._pod_access.handle(request, subresource, read)
        raise ApiError(f"pods/{subresource}: {_USE_REAL}", status=501, reason="NotImplemented")

    # Verbs

    def _read(self, request: web.BaseRequest, target: Target) -> web.Response:
        query, store = request.query, self._backend.store
        view = _view(request, target.kind)
        if target.name:
            version = query.get("resourceVersion")
            stored = store.get(target.kind.resource, target.key, resource_version=version)
            return _answer(self._rendered(target, view, stored))
        if "sendInitialEvents" in query:
            raise invalid_options("sendInitialEvents", "sendInitialEvents is forbidden for list")
        listing = store.list(
            target.kind.resource,
            namespace=target.namespace,
            limit=_number(query, "limit"),
            continue_=query.get("continue"),
            resource_version=query.get("resourceVersion"),
            resource_version_match=query.get("resourceVersionMatch"),
            **_selectors(query),
        )
        return _answer(view.many(listing))

    async def _watch(self, request: web.BaseRequest, target: Target, timeout: float) -> web.StreamResponse:
        query, resource = request.query, target.kind.resource
        view = _view(request, target.kind)
        bookmarks = _flag(query, "allowWatchBookmarks")
        watch: Watch | ApiError
        with self._hub.waiting(resource.qualified) as wakeup:
            try:
                watch = self._backend.store.watch(
                    resource,
                    namespace=target.namespace,
                    resource_version=query.get("resourceVersion"),
                    resource_version_match=query.get("resourceVersionMatch"),
                    send_initial_events=_flag(query, "sendInitialEvents") if "sendInitialEvents" in query else None,
                    allow_bookmarks=bookmarks,
                    **_selectors(query),
                )
            except ApiError as error:
                if error.status != 504:
                    raise
                watch = error  # a resource version from the future: reported as an event of the watch
            return await stream(
                request,
                watch,
                view,
                wakeup,
                timeout=timeout,
                bookmark_interval=self._bookmark_interval if bookmarks else None,
                stall=self._stall,
            )

    async def _create(
        self, request: web.BaseRequest, target: Target, body: bytes, options: WriteOptions
    ) -> web.Response:
        kind = target.kind
        decoded = _decoded(request, body, "Binding" if target.subresource else kind.resource.kind)
        if target.subresource == "binding":
            await self._writes.bind(kind, target.key, decoded, options)
            return _success(status=201, code=201)
        view = _view(request, kind)
        if kind.resource.namespaced and not target.namespace:
            raise _not_allowed()
        if kind.review:
            review = reviews.evaluate(self._backend.decode(kind, None, decoded, None, options))
            return _answer(msgspec.json.encode(review), status=201)
        stored = await self._writes.create(kind, target.namespace, decoded, options)
        return _answer(view.one(stored), status=201)

    async def _replace(
        self, request: web.BaseRequest, target: Target, body: bytes, options: WriteOptions
    ) -> web.Response:
        kind = target.kind
        view = _view(request, kind)
        decoded = _decoded(request, body, "Scale" if target.subresource == "scale" else kind.resource.kind)
        stored = await self._writes.replace(kind, target.key, decoded, target.subresource, options)
        return _answer(self._rendered(target, view, stored))

    async def _patch(
        self, request: web.BaseRequest, target: Target, body: bytes, options: WriteOptions
    ) -> web.Response:
        view = _view(request, target.kind)
        patches.check(request.content_type, custom=target.kind.custom is not None)
        patch = patches.read(request.content_type, body)
        if request.content_type == patches.APPLY:
            return await self._apply(target, view, patch, options)
        stored = await self._writes.patch(
            target.kind, target.key, request.content_type, patch, target.subresource, options
        )
        return _answer(self._rendered(target, view, stored))

    async def _apply(self, target: Target, view: View, config: object, options: WriteOptions) -> web.Response:
        if target.subresource == "scale":
            raise UnsupportedMediaTypeError(f"server-side apply of a Scale is {_USE_REAL}")
        if not isinstance(config, dict):
            raise BadRequestError("error decoding patch: expected an object")
        stored, created = await self._writes.apply(target.kind, target.key, config, target.subresource, options)
        return _answer(self._rendered(target, view, stored), status=201 if created else 200)

    async def _delete(
        self, request: web.BaseRequest, target: Target, body: bytes, options: WriteOptions
    ) -> web.Response:
        if not target.name and "deletecollection" not in target.kind.verbs:
            raise _not_allowed()
        query = request.query
        given = _decoded(request, body, "DeleteOptions") if body.strip() else {}
        with decoding("DeleteOptions"):
            conditions, grace = given.get("preconditions") or {}, given.get("gracePeriodSeconds")
            if given.get("orphanDependents") is not None:
                raise BadRequestError("orphanDependents is not supported, use propagationPolicy")
            deletion = DeleteOptions(
                propagation=given.get("propagationPolicy") or query.get("propagationPolicy"),
                grace_period=_number(query, "gracePeriodSeconds") if grace is None else int(grace),
                uid=conditions.get("uid"),
                resource_version=conditions.get("resourceVersion"),
            )
        options = replace(options, dry_run=bool(given.get("dryRun")) or options.dry_run)
        view = _view(request, target.kind)
        if not target.name:
            listing = await self._writes.delete_collection(
                target.kind, deletion, options, namespace=target.namespace, **_selectors(query)
            )
            return _answer(view.many(listing))
        deleted = await self._writes.delete(target.kind, target.key, deletion, options)
        if not deleted.gone or target.kind.returns_deleted:
            return _answer(view.one(deleted.stored))
        resource = target.kind.resource
        group = {"group": resource.group} if resource.group else {}
        uid = deleted.stored.object["metadata"]["uid"]
        return _success(details={"name": target.name, **group, "kind": resource.plural, "uid": uid})

    # Paths

    def _target(self, path: str) -> Target:
        """Parse a path. Raises 404 if it names nothing that is served."""
        prefix, *rest = path.strip("/").split("/")
        group, namespace = rest.pop(0) if rest and prefix == "apis" else "", ""
        if len(rest) < 2 or not all(rest):
            raise no_such_resource()
        version, *rest = rest
        if rest[0] == "namespaces" and len(rest) > 2 and self._backend.kinds.find(group, version, rest[2]):
            _, namespace, *rest = rest
        kind = self._backend.kinds.find(group, version, rest[0])
        if kind is None or len(rest) > 3 or (namespace and not kind.resource.namespaced):
            raise no_such_resource()
        if len(rest) > 1 and kind.resource.namespaced and not namespace:
            raise no_such_resource()
        _, name, subresource, *_ = [*rest, "", "", ""]
        return Target(kind, namespace, name, subresource or None)

    def _rendered(self, target: Target, view: View, stored: Stored) -> bytes:
        if target.subresource != "scale":
            return view.one(stored)
        return msgspec.json.encode(scale.from_object(target.kind, stored.object))


def _view(request: web.BaseRequest, kind: Kind) -> View:
    return View(kind, negotiate(request.headers.get("Accept", "")), request.query.get("includeObject", "Metadata"))


def _answer(body: bytes, *, status: int = 200) -> web.Response:
    return web.Response(body=body, status=status, content_type="application/json")


def _success(*, status: int = 200, **members: object) -> web.Response:
    body = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", **members}
    return _answer(msgspec.json.encode(body), status=status)


def _not_allowed() -> MethodNotAllowedError:
    return MethodNotAllowedError("the server does not allow this method on the requested resource", details={})


def _check_size(body: bytes) -> None:
    try:
        check_decoded_size(body, _MAX_DECODED)
    except ValueError as error:
        raise ApiError(f"the request body is too large: {error}", status=413, reason="RequestEntityTooLarge") from error


def _decoded(request: web.BaseRequest, body: bytes, kind: str) -> Json:
    """Decode the object in a request body, in JSON or protobuf. Raises 400 and 415."""
    if request.content_type == protobuf.MEDIA_TYPE:
        try:
            return protobuf.decode(body)
        except protobuf.ProtobufError as error:
            text = f"the object provided is unrecognized (must be of type {kind}): {error}"
            raise BadRequestError(text) from error
    if request.content_type not in ("application/json", "application/octet-stream"):
        text = "the body of the request was in an unknown format - accepted media types include: "
        raise UnsupportedMediaTypeError(f"{text}application/json, {protobuf.MEDIA_TYPE}")
    return read_json(body, kind)


def _write_options(request: web.BaseRequest, warnings: list[str]) -> WriteOptions:
    query = request.query
    dry_run, manager = query.get("dryRun", ""), query.get("fieldManager", "")
    applies = request.content_type == patches.APPLY
    problems = []
    if dry_run not in ("", "All"):
        problems.append(FieldError.unsupported("dryRun", [dry_run], ["All"]))
    validation = query.get("fieldValidation", "")
    choices = ("", "Ignore", "Strict", "Warn")
    if validation not in choices:
        problems.append(FieldError.unsupported("fieldValidation", validation, choices))
    if applies and not manager:
        problems.append(FieldError.required("fieldManager", "is required for apply patch"))
    if "force" in query and not applies:
        problems.append(FieldError.forbidden("force", "may not be specified for non-apply patch"))
    if len(manager) > _MAX_MANAGER:
        problems.append(FieldError("fieldManager", f"Too long: may not be more than {_MAX_MANAGER} bytes"))
    if problems:
        raise invalid("meta.k8s.io", f"{_VERBS[request.method]}Options", "", problems)
    return WriteOptions(
        dry_run == "All",
        strict=validation == "Strict",
        quiet=validation == "Ignore",
        manager=manager or _user_agent(request),
        force=_flag(query, "force"),
        warnings=warnings,
    )


def _user_agent(request: web.BaseRequest) -> str:
    """Return the name of the client's program, which owns what it writes without a field manager."""
    name = request.headers.get("User-Agent", "").partition("/")[0]
    return "".join(filter(str.isprintable, name))[:_MAX_MANAGER] or "unknown"


def _selectors(query: Mapping[str, str]) -> dict[str, str | None]:
    return {"label_selector": query.get("labelSelector"), "field_selector": query.get("fieldSelector")}


def _flag(query: Mapping[str, str], name: str) -> bool:
    return query.get(name, "false").lower() not in ("0", "false")


def _number(query: Mapping[str, str], name: str) -> int | None:
    text = query.get(name)
    if not text:
        return None
    try:
        return int(text)
    except ValueError as error:
        raise BadRequestError(f'strconv.ParseInt: parsing "{text}": invalid syntax') from error
