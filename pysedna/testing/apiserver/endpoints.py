"""The REST endpoints: find the resource that a path names, read the options of a request, and call the registry.

This module is the counterpart of k8s.io/apiserver/pkg/endpoints. The embedded cluster calls it with the requests
that it receives over HTTP. `FakeClient` calls it directly, with the requests that a real client would have sent.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

import msgspec

from informers import ApiError, BadRequestError, Json, MethodNotAllowedError, ObjectKey, UnsupportedMediaTypeError
from pysedna.serving.json_size import check_decoded_size
from pysedna.testing.apiserver import documents
from pysedna.testing.apiserver.registry import patches, protobuf, reviews, scale
from pysedna.testing.apiserver.registry.admission.webhooks import Call
from pysedna.testing.apiserver.registry.backend import Registry, WriteOptions, decoding
from pysedna.testing.apiserver.registry.kinds import Kind
from pysedna.testing.apiserver.registry.writes import Writes
from pysedna.testing.apiserver.representations import View, negotiate
from pysedna.testing.apiserver.store import DeleteOptions, FieldError, Stored, Watch, invalid
from pysedna.testing.apiserver.store.failures import UNSUPPORTED, invalid_options, no_such_resource

_MAX_DECODED = 64 << 20
MAX_BODY = 3 << 20
_MAX_MANAGER = 128
_VERBS = {"DELETE": "Delete", "PATCH": "Patch", "POST": "Create", "PUT": "Update"}
MISSING_SUBRESOURCES = (
    *(f"pods/{name}" for name in ("attach", "ephemeralcontainers", "eviction", "exec", "log", "portforward", "resize")),
    "serviceaccounts/token",
)
"""The subresources that a real API server has, and that `Endpoints` rejects as unsupported."""


@dataclass(frozen=True, slots=True)
class Target:
    """The object that a path names, or the collection if `name` is empty. An empty namespace means all namespaces."""

    kind: Kind
    namespace: str = ""
    name: str = ""
    subresource: str | None = None

    @property
    def key(self) -> ObjectKey:
        return self.kind.resource.key(self.namespace, self.name)


@dataclass(frozen=True, slots=True)
class ApiRequest:
    """The parts of an HTTP request that the API server uses."""

    method: str
    target: Target
    query: Mapping[str, str]
    body: bytes = field(default=b"", repr=False)
    content_type: str = "application/json"
    accept: str = ""
    user_agent: str = ""

    @property
    def is_watch(self) -> bool:
        return self.method == "GET" and _flag(self.query, "watch") and not (self.target.name or self.target.kind.review)

    @property
    def allows_bookmarks(self) -> bool:
        return _flag(self.query, "allowWatchBookmarks")

    def timeout(self) -> int | None:
        """Return the seconds after which a watch ends. Raises a 400 error if timeoutSeconds is not a number."""
        return _number(self.query, "timeoutSeconds")

    def view(self) -> View:
        """Return the `View` that renders the response.

        Raises a 400 error for an invalid includeObject, and a 406 error for an unsupported Accept header.
        """
        return View(self.target.kind, negotiate(self.accept), self.query.get("includeObject", "Metadata"))


class ApiResponse(NamedTuple):
    """A successful response, in JSON."""

    body: bytes
    status: int = 200


class Endpoints:
    """Handles the requests for the resources of one registry. Not thread-safe.

    :param call_webhook: a function that sends an AdmissionReview to a webhook (see `Writes`). If it is None, no
        webhooks are called, and the coroutine `handle` finishes without suspending.
    """

    def __init__(self, registry: Registry, call_webhook: Call | None) -> None:
        self._registry = registry
        self._writes = Writes(registry, call_webhook)

    async def handle(self, request: ApiRequest, warnings: list[str]) -> ApiResponse:
        """Handle a request that is not a watch, and append any warnings for the client to `warnings`.

        Raises `ApiError` if the request fails.
        """
        target, method = request.target, request.method
        request.timeout()  # timeoutSeconds must be a number in every request, although only watches use it
        if (path := f"{target.kind.resource.plural}/{target.subresource}") in MISSING_SUBRESOURCES:
            raise ApiError(f"{path}: {UNSUPPORTED}", status=501, reason="NotImplemented")
        if target.subresource and target.subresource not in target.kind.subresources:
            raise no_such_resource()
        if target.kind.review and (method != "POST" or target.name):
            raise _not_allowed()
        if method == "GET":
            return self._read(request, target)
        if request.content_type != protobuf.MEDIA_TYPE:
            _check_size(request.body)
        options = _write_options(request, warnings)
        if method == "POST" and (not target.name or target.subresource == "binding"):
            return await self._create(request, target, options)
        if method == "PUT" and target.name and target.subresource != "binding":
            return await self._replace(request, target, options)
        if method == "PATCH" and target.name and target.subresource not in ("binding", "finalize"):
            return await self._patch(request, target, options)
        if method == "DELETE" and target.subresource is None:
            return await self._delete(request, target, options)
        raise _not_allowed()

    def watch(self, request: ApiRequest) -> Watch:
        """Open a watch, which the caller must poll for events. Raises `ApiError` if the request is invalid."""
        query = request.query
        return self._registry.store.watch(
            request.target.kind.resource,
            namespace=request.target.namespace,
            resource_version=query.get("resourceVersion"),
            resource_version_match=query.get("resourceVersionMatch"),
            send_initial_events=_flag(query, "sendInitialEvents") if "sendInitialEvents" in query else None,
            allow_bookmarks=request.allows_bookmarks,
            **_selectors(query),
        )

    # Verbs

    def _read(self, request: ApiRequest, target: Target) -> ApiResponse:
        query, store = request.query, self._registry.store
        view = request.view()
        if target.name:
            version = query.get("resourceVersion")
            stored = store.get(target.kind.resource, target.key, resource_version=version)
            return ApiResponse(self._render(target, view, stored))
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
        return ApiResponse(view.encode_list(listing))

    async def _create(self, request: ApiRequest, target: Target, options: WriteOptions) -> ApiResponse:
        kind = target.kind
        decoded = _decode(request, "Binding" if target.subresource else kind.resource.kind)
        if target.subresource == "binding":
            await self._writes.bind(kind, target.key, decoded, options)
            return _success(status=201, code=201)
        view = request.view()
        if kind.resource.namespaced and not target.namespace:
            raise _not_allowed()
        if kind.review:
            review = reviews.evaluate(self._registry.decode(kind, None, decoded, None, options))
            return ApiResponse(msgspec.json.encode(review), status=201)
        stored = await self._writes.create(kind, target.namespace, decoded, options)
        return ApiResponse(view.encode_object(stored), status=201)

    async def _replace(self, request: ApiRequest, target: Target, options: WriteOptions) -> ApiResponse:
        kind = target.kind
        view = request.view()
        decoded = _decode(request, "Scale" if target.subresource == "scale" else kind.resource.kind)
        stored = await self._writes.replace(kind, target.key, decoded, target.subresource, options)
        return ApiResponse(self._render(target, view, stored))

    async def _patch(self, request: ApiRequest, target: Target, options: WriteOptions) -> ApiResponse:
        view = request.view()
        patches.check(request.content_type, custom=target.kind.custom is not None)
        patch = patches.read(request.content_type, request.body)
        if request.content_type == patches.APPLY:
            return await self._apply(target, view, patch, options)
        stored = await self._writes.patch(
            target.kind, target.key, request.content_type, patch, target.subresource, options
        )
        return ApiResponse(self._render(target, view, stored))

    async def _apply(self, target: Target, view: View, config: object, options: WriteOptions) -> ApiResponse:
        if target.subresource == "scale":
            raise UnsupportedMediaTypeError(f"server-side apply of a Scale is {UNSUPPORTED}")
        if not isinstance(config, dict):
            raise BadRequestError("error decoding patch: expected an object")
        stored, created = await self._writes.apply(target.kind, target.key, config, target.subresource, options)
        return ApiResponse(self._render(target, view, stored), status=201 if created else 200)

    async def _delete(self, request: ApiRequest, target: Target, options: WriteOptions) -> ApiResponse:
        if not target.name and "deletecollection" not in target.kind.verbs:
            raise _not_allowed()
        query = request.query
        given = _decode(request, "DeleteOptions") if request.body.strip() else {}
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
        view = request.view()
        if not target.name:
            listing = await self._writes.delete_collection(
                target.kind, deletion, options, namespace=target.namespace, **_selectors(query)
            )
            return ApiResponse(view.encode_list(listing))
        deleted = await self._writes.delete(target.kind, target.key, deletion, options)
        if not deleted.gone or target.kind.returns_deleted:
            return ApiResponse(view.encode_object(deleted.stored))
        resource = target.kind.resource
        group = {"group": resource.group} if resource.group else {}
        uid = deleted.stored.object["metadata"]["uid"]
        return _success(details={"name": target.name, **group, "kind": resource.plural, "uid": uid})

    # Paths

    def target(self, path: str) -> Target:
        """Return the object or collection that a URL path names. Raises a 404 error if the path is not served."""
        prefix, *rest = path.strip("/").split("/")
        group, namespace = rest.pop(0) if rest and prefix == "apis" else "", ""
        if len(rest) < 2 or not all(rest):
            raise no_such_resource()
        version, *rest = rest
        if rest[0] == "namespaces" and len(rest) > 2 and self._registry.kinds.find(group, version, rest[2]):
            _, namespace, *rest = rest
        kind = self._registry.kinds.find(group, version, rest[0])
        if kind is None or len(rest) > 3 or (namespace and not kind.resource.namespaced):
            raise no_such_resource()
        if len(rest) > 1 and kind.resource.namespaced and not namespace:
            raise no_such_resource()
        _, name, subresource, *_ = [*rest, "", "", ""]
        return Target(kind, namespace, name, subresource or None)

    def _render(self, target: Target, view: View, stored: Stored) -> bytes:
        if target.subresource != "scale":
            return view.encode_object(stored)
        return msgspec.json.encode(scale.from_object(target.kind, stored.object))


def _success(*, status: int = 200, **fields: object) -> ApiResponse:
    body = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", **fields}
    return ApiResponse(msgspec.json.encode(body), status=status)


def _not_allowed() -> MethodNotAllowedError:
    return MethodNotAllowedError("the server does not allow this method on the requested resource", details={})


def _check_size(body: bytes) -> None:
    if len(body) > MAX_BODY:
        raise ApiError(f"Request entity too large: limit is {MAX_BODY}", status=413, reason="RequestEntityTooLarge")
    try:
        check_decoded_size(body, _MAX_DECODED)
    except ValueError as error:
        raise ApiError(f"the request body is too large: {error}", status=413, reason="RequestEntityTooLarge") from error


def _decode(request: ApiRequest, kind: str) -> Json:
    """Decode the object in a request body, which is JSON or protobuf.

    Raises a 400 error for a malformed body, and a 415 error for any other media type.
    """
    if request.content_type == protobuf.MEDIA_TYPE:
        try:
            return protobuf.decode(request.body)
        except protobuf.ProtobufError as error:
            text = f"the object provided is unrecognized (must be of type {kind}): {error}"
            raise BadRequestError(text) from error
    if request.content_type not in ("application/json", "application/octet-stream"):
        text = "the body of the request was in an unknown format - accepted media types include: "
        raise UnsupportedMediaTypeError(f"{text}application/json, {protobuf.MEDIA_TYPE}")
    return _read_json(request.body, kind)


def _write_options(request: ApiRequest, warnings: list[str]) -> WriteOptions:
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


def _user_agent(request: ApiRequest) -> str:
    """Return the program name in the User-Agent header, which is the default field manager of a request."""
    name = request.user_agent.partition("/")[0]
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


def _read_json(body: bytes, kind: str) -> Json:
    """Parse a request body that must be a JSON object. Raises a 400 error for any other body."""
    try:
        decoded = documents.read(body)
    except ValueError as error:
        text = f"the object provided is unrecognized (must be of type {kind}): json parse error: {error}"
        raise BadRequestError(text) from error
    if not isinstance(decoded, dict):
        raise BadRequestError(f"the object provided is unrecognized (must be of type {kind}): it is not an object")
    return decoded


def select_container(pod: Json, requested: str) -> str:
    """Return the name of the container that a logs or exec request refers to.

    Raises BadRequestError if the pod has no such container, or if it has several containers and none is specified.
    """
    spec, name = pod["spec"], pod["metadata"]["name"]
    names = [entry["name"] for entry in (*spec["containers"], *(spec.get("initContainers") or ()))]
    if not requested and len(spec["containers"]) > 1:
        choices = " ".join(names)
        raise BadRequestError(f"a container name must be specified for pod {name}, choose one of: [{choices}]")
    if requested and requested not in names:
        raise BadRequestError(f"container {requested} is not valid for pod {name}, choose one of: [{' '.join(names)}]")
    return requested or str(names[0])
