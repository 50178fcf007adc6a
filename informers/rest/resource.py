"""`Resource`: get, list, watch and write objects of one kind.

It checks arguments, builds `Request` values and decodes the responses; the client's backend sends them. It accepts
dicts and `Object`s and returns `Object`s. No request is retried behind the caller's back, and no call takes longer than
`timeout`, its total time in seconds (by default the client's).
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Literal

import msgspec

from informers.errors import KindNotFoundError, MalformedResponseError
from informers.key import ObjectKey, as_key
from informers.list_watch import ObjectList, WatchStream
from informers.objects.compression import Compression
from informers.objects.object import Object
from informers.objects.selectors import FieldSelector, LabelSelector
from informers.objects.source import FieldCache
from informers.objects.views import plain
from informers.rest.decoder import ObjectDecoder
from informers.rest.request import (
    Backend,
    Request,
    ResourceInfo,
    body_of,
    check_scope,
    delete_options,
    given,
    key_of,
    metadata_of,
    scope,
    selection,
    selector_text,
    without_version,
    write_options,
)
from informers.rest.resource_list_watch import ResourceListWatch, describe_scope
from informers.rest.wait_until import ObjectWait
from workqueue.clock import Deadline

__all__ = ["Resource"]

Body = Mapping[str, Any] | Object
FieldValidation = Literal["Strict", "Warn", "Ignore"]
PatchType = Literal["merge", "json", "strategic"]
Propagation = Literal["Background", "Foreground", "Orphan"]
Labels = str | LabelSelector
Fields = str | FieldSelector

_PATCH_TYPES: Mapping[str, str] = {
    "merge": "application/merge-patch+json",
    "json": "application/json-patch+json",
    "strategic": "application/strategic-merge-patch+json",
    "apply": "application/apply-patch+yaml",
}
_PARTIAL = "application/json;as=PartialObjectMetadata{};g=meta.k8s.io;v=v1,application/json"
_encode = msgspec.json.Encoder(enc_hook=plain).encode


class Resource:
    """One resource of an API server. Created by `Client.resource`; does no I/O until the first call. Thread-safe.

    Keys are `ObjectKey`s or strings: ``namespace/name``, or ``name`` for cluster-scoped kinds. Invalid arguments
    raise ValueError before anything is sent. Every call raises a subclass of `ApiError` if the server returns an error
    (`KindNotFoundError` while it does not serve the kind), a subclass of `TransportError` if no response arrives, and
    `MalformedResponseError` if the response is invalid. For writes, `maybe_applied` of the error says whether the write
    may have taken effect.

    Writes take `dry_run`, `field_manager` (the owner of the fields that are set) and `field_validation`.
    """

    def __init__(
        self,
        backend: Backend,
        api_version: str,
        *,
        kind: str = "",
        plural: str = "",
        timeout: float | None = 30.0,
        cache: FieldCache | None = None,
        compression: Compression | None = None,
        managed_fields: bool = False,
    ) -> None:
        self.api_version = api_version
        self._backend = backend
        self._wanted = {"kind": kind} if kind else {"plural": plural}
        self._timeout = timeout
        self._cache = FieldCache() if cache is None else cache
        self._compression = compression
        self._managed_fields = managed_fields
        self._info: ResourceInfo | None = None
        self._decoder: ObjectDecoder | None = None
        self._metadata_decoder: ObjectDecoder | None = None

    def __repr__(self) -> str:
        return f"<Resource {self.description}>"

    @property
    def description(self) -> str:
        """The resource and its server, for messages: ``v1 Pod at https://10.0.0.1:6443``."""
        return f"{self._name} at {self._backend.server}"

    @property
    def _name(self) -> str:
        return f"{self.api_version} {next(iter(self._wanted.values()))}"

    def info(self, *, timeout: float | None = None) -> ResourceInfo:
        """Return what discovery says about the resource. The first call asks the server. Raises KindNotFoundError."""
        info = self._info
        if info is None:
            info = self._backend.resolve(self.api_version, **self._wanted, timeout=self._time(timeout))
            decoder = partial(
                ObjectDecoder, info.api_version, info.kind, cache=self._cache, managed_fields=self._managed_fields
            )
            self._decoder, self._metadata_decoder = decoder(), decoder(partial=True)
            self._info = info
        return info

    # --- reads

    def get(self, key: ObjectKey | str, *, subresource: str | None = None, timeout: float | None = None) -> Object:
        """Return the latest state of an object. Raises NotFoundError."""
        deadline = self._deadline(timeout)
        return self._send(self._request("get", key, subresource, deadline), deadline)

    def list(
        self,
        *,
        namespace: str | None = None,
        label_selector: Labels | None = None,
        field_selector: Fields | None = None,
        limit: int | None = None,
        continue_: str | None = None,
        resource_version: str | None = None,
        resource_version_match: str | None = None,
        metadata_only: bool = False,
        timeout: float | None = None,
    ) -> ObjectList:
        """Return a list of objects, or one page of it if `limit` is set; `continue_` is the token from the previous
        page.

        Without a namespace, objects of all namespaces are listed. `resource_version` and `resource_version_match` have
        the meaning that the Kubernetes API defines; without them the latest state is returned. With `metadata_only`
        the objects have only their metadata. Raises ExpiredError if the version or token is too old.
        """
        deadline = self._deadline(timeout)
        query = selection(label_selector, field_selector)
        query |= given(
            limit=limit, **{"continue": continue_}, resourceVersion=resource_version,
            resourceVersionMatch=resource_version_match,
        )  # fmt: skip
        info = self.info(timeout=deadline.left())
        accept = _PARTIAL.format("List") if metadata_only else "application/json"
        request = Request("list", info, scope(info, namespace), query=query, accept=accept)
        return self._decoder_for(metadata_only).page(self._call(request, deadline.left()))

    def iterate(
        self,
        *,
        page_size: int = 500,
        namespace: str | None = None,
        label_selector: Labels | None = None,
        field_selector: Fields | None = None,
        metadata_only: bool = False,
        timeout: float | None = None,
    ) -> Iterator[Object]:
        """Iterate over a list, fetching each page when it is needed. `timeout` applies to each page.

        Raises ExpiredError if the iteration takes so long that the server no longer has the remaining pages (five
        minutes by default), and MalformedResponseError if the server returns the same continue token twice.
        """
        token: str | None = None
        while True:
            page = self.list(
                namespace=namespace,
                label_selector=label_selector,
                field_selector=field_selector,
                limit=page_size,
                continue_=token,
                metadata_only=metadata_only,
                timeout=timeout,
            )
            yield from page.items
            if not page.continue_:
                return
            if page.continue_ == token:
                message = f"{self.description}: the server returned the same continue token twice"
                raise MalformedResponseError(message, verb="list")
            token = page.continue_

    def watch(
        self,
        *,
        namespace: str | None = None,
        label_selector: Labels | None = None,
        field_selector: Fields | None = None,
        resource_version: str | None = None,
        timeout_seconds: float | None = None,
        allow_bookmarks: bool = True,
        send_initial_events: bool | None = None,
        resource_version_match: str | None = None,
        metadata_only: bool = False,
        timeout: float | None = None,
    ) -> WatchStream:
        """Watch for changes after `resource_version`; without one, the stream begins with the current objects.

        `timeout` limits opening the watch. `timeout_seconds` asks the server to end the stream after that time; if
        it has not done so 30 s later, the connection is considered dead. Bookmarks are returned as events of type
        BOOKMARK, and ERROR events are raised. The stream is a context manager. Close it, or its connection stays open
        until the stream is garbage-collected; `close()` may be called from any thread and ends a blocked read.
        """
        deadline = self._deadline(timeout)
        if send_initial_events and resource_version_match is None:
            resource_version_match = "NotOlderThan"
        seconds = None if timeout_seconds is None else max(1, round(timeout_seconds))
        query = {"watch": "true", **selection(label_selector, field_selector)}
        query |= given(
            resourceVersion=resource_version, timeoutSeconds=seconds, allowWatchBookmarks=allow_bookmarks or None,
            sendInitialEvents=send_initial_events, resourceVersionMatch=resource_version_match,
        )  # fmt: skip
        info = self.info(timeout=deadline.left())
        accept = _PARTIAL.format("") if metadata_only else "application/json"
        request = Request("watch", info, scope(info, namespace), query=query, accept=accept)
        decoder = self._decoder_for(metadata_only)
        try:
            return self._backend.watch(request, decoder, timeout=deadline.left(), seconds=seconds)
        except KindNotFoundError:
            self._info = None
            raise

    def list_watch(
        self,
        *,
        namespace: str | None = None,
        label_selector: Labels | None = None,
        field_selector: Fields | None = None,
        managed_fields: bool | None = None,
        metadata_only: bool = False,
    ) -> ResourceListWatch:
        """Return a source for a `Reflector` or `SharedInformer`: this resource in one scope.

        With `metadata_only` the objects have only their metadata. `managed_fields` keeps metadata.managedFields, which
        are removed by default (or as configured in the client).
        """
        resource = self
        if managed_fields is not None and managed_fields != self._managed_fields:
            resource = copy.copy(self)
            resource._managed_fields, resource._info = managed_fields, None  # `info` creates the new decoder
        labels, fields = selector_text(label_selector), selector_text(field_selector)
        selected: dict[str, Any] = {"namespace": namespace, "label_selector": labels, "field_selector": fields}
        return ResourceListWatch(
            partial(resource.list, **selected, metadata_only=metadata_only),
            partial(resource.watch, **selected, metadata_only=metadata_only),
            description=self._name + describe_scope(namespace, labels, fields),
            watch_list_support=self._backend.watch_list_support(self.description),
            compress=self._compression.for_kind((self._name, metadata_only)) if self._compression else None,
            outage=self._backend.outage,
            cancel_scope=self._backend.cancel_scope,
        )

    def wait_until(
        self,
        key: ObjectKey | str,
        predicate: Callable[[Object | None], bool],
        timeout: float | None = None,
    ) -> Object | None:
        """Wait until the predicate is true for the object's state (None if it does not exist), and return that state.

        Lists and then watches this one object; does not poll. Temporary failures are retried. Raises Timeout after
        `timeout` seconds (None: never), with the last failure if there was one.
        """
        key = as_key(key)
        one: dict[str, Any] = {"namespace": key.namespace or None, "field_selector": f"metadata.name={key.name}"}
        read, open_watch = partial(self.list, **one), partial(self.watch, **one)
        return ObjectWait(read, open_watch, key, predicate, timeout, description=self.description).run()

    # --- writes

    def create(
        self,
        obj: Body,
        *,
        subresource: str | None = None,
        dry_run: bool = False,
        field_manager: str | None = None,
        field_validation: FieldValidation | None = None,
        timeout: float | None = None,
    ) -> Object:
        """Create an object, or a subresource such as ``binding`` of the object that `obj` names.

        Raises AlreadyExistsError and InvalidError. If metadata.generateName is set instead of a name, the server
        generates the name.
        """
        deadline = self._deadline(timeout)
        info = self.info(timeout=deadline.left())
        key = key_of(obj, info)
        if subresource and not key.name:
            raise ValueError("metadata.name is required")
        request = Request(
            "create",
            info,
            key.namespace,
            key.name if subresource else "",
            subresource or "",
            write_options(dry_run, field_manager, field_validation),
            body_of(obj, info, subresource),
            about=key if key.name else None,
        )
        return self._send(request, deadline)

    def replace(
        self,
        obj: Body,
        *,
        subresource: str | None = None,
        unconditional: bool = False,
        dry_run: bool = False,
        field_manager: str | None = None,
        field_validation: FieldValidation | None = None,
        timeout: float | None = None,
    ) -> Object:
        """Replace an object if it has not changed since it was read. Raises ConflictError and NotFoundError.

        The object must have the resourceVersion that was read, otherwise ValueError is raised. `unconditional=True`
        sends no resourceVersion and overwrites any changes (the server rejects that for custom resources).
        """
        deadline = self._deadline(timeout)
        info = self.info(timeout=deadline.left())
        key = key_of(obj, info)
        if not key.name:
            raise ValueError("metadata.name is required")
        if unconditional:
            obj = without_version(obj)
        elif not metadata_of(obj).get("resourceVersion"):
            raise ValueError(f"{info.kind} {key}: replace needs metadata.resourceVersion, or unconditional=True")
        query = write_options(dry_run, field_manager, field_validation)
        body = body_of(obj, info, subresource)
        return self._send(Request("update", info, key.namespace, key.name, subresource or "", query, body), deadline)

    def patch(
        self,
        key: ObjectKey | str,
        patch: Mapping[str, Any] | Sequence[Mapping[str, Any]],
        *,
        type: PatchType = "merge",
        subresource: str | None = None,
        dry_run: bool = False,
        field_manager: str | None = None,
        field_validation: FieldValidation | None = None,
        timeout: float | None = None,
    ) -> Object:
        """Change parts of an object. Raises NotFoundError, InvalidError, and ConflictError if the patch has a
        resourceVersion.

        `type` is ``merge`` for a merge patch (RFC 7386), ``json`` for a JSON patch (RFC 6902), or ``strategic`` for a
        strategic merge patch, which only built-in kinds support.
        """
        if type not in ("merge", "json", "strategic"):
            raise ValueError(f"type: expected 'merge', 'json' or 'strategic', got {type!r}")
        if (type == "json") != (not isinstance(patch, Mapping)):
            raise ValueError("patch: expected a list of operations for a JSON patch, and a mapping for any other type")
        deadline = self._deadline(timeout)
        query = write_options(dry_run, field_manager, field_validation)
        request = self._request("patch", key, subresource, deadline, query, _encode(patch), _PATCH_TYPES[type])
        return self._send(request, deadline)

    def apply(
        self,
        obj: Body,
        *,
        field_manager: str,
        force: bool = False,
        subresource: str | None = None,
        dry_run: bool = False,
        field_validation: FieldValidation | None = None,
        timeout: float | None = None,
    ) -> Object:
        """Set the fields that this manager owns (server-side apply). Creates the object if it does not exist.

        Raises ConflictError if another manager owns one of the fields with a different value; `force` takes ownership
        of it.
        """
        if not field_manager:
            raise ValueError("field_manager is required")
        deadline = self._deadline(timeout)
        info = self.info(timeout=deadline.left())
        key = key_of(obj, info)
        if not key.name:
            raise ValueError("metadata.name is required")
        query = write_options(dry_run, field_manager, field_validation)
        if force:
            query["force"] = "true"
        body = body_of(obj, info, subresource)
        return self._send(
            Request("apply", info, key.namespace, key.name, subresource or "", query, body, _PATCH_TYPES["apply"]),
            deadline,
        )

    def delete(
        self,
        key: ObjectKey | str,
        *,
        propagation: Propagation | None = None,
        grace_period: int | None = None,
        uid: str | None = None,
        resource_version: str | None = None,
        dry_run: bool = False,
        timeout: float | None = None,
    ) -> Object | None:
        """Delete an object. Raises NotFoundError, and ConflictError if it does not have the given uid or
        resource_version.

        Returns the object's state if the server sends it, and always if the object is only marked for deletion because
        it has finalizers or a grace period (in seconds). Returns None if the server only confirms that the object
        is gone.
        """
        deadline = self._deadline(timeout)
        preconditions = given(uid=uid, resourceVersion=resource_version)
        body = delete_options(propagation, grace_period, preconditions, dry_run)
        deleted = self._send(self._request("delete", key, None, deadline, body=body), deadline)
        return None if deleted.get("kind") == "Status" else deleted

    def delete_collection(
        self,
        *,
        namespace: str | None = None,
        label_selector: Labels | None = None,
        field_selector: Fields | None = None,
        propagation: Propagation | None = None,
        grace_period: int | None = None,
        dry_run: bool = False,
        timeout: float | None = None,
    ) -> None:
        """Delete all objects that the selectors match, one by one; a failure may leave some of them deleted."""
        deadline = self._deadline(timeout)
        info = self.info(timeout=deadline.left())
        if info.namespaced and not namespace:
            raise ValueError(f"{info.plural} can only be deleted in one namespace at a time: namespace is required")
        self._call(
            Request(
                "deletecollection",
                info,
                scope(info, namespace),
                query=selection(label_selector, field_selector),
                body=delete_options(propagation, grace_period, {}, dry_run),
            ),
            deadline.left(),
        )

    # --- sending requests

    def _time(self, timeout: float | None) -> float | None:
        return self._timeout if timeout is None else timeout

    def _deadline(self, timeout: float | None) -> Deadline:
        return Deadline(self._time(timeout))

    def _request(
        self,
        verb: str,
        key: ObjectKey | str,
        subresource: str | None,
        deadline: Deadline,
        query: Mapping[str, str] | None = None,
        body: bytes | None = None,
        content_type: str = "application/json",
    ) -> Request:
        key = as_key(key)
        info = self.info(timeout=deadline.left())
        check_scope(info, key)
        return Request(verb, info, key.namespace, key.name, subresource or "", query or {}, body, content_type)

    def _send(self, request: Request, deadline: Deadline) -> Object:
        body = self._call(request, deadline.left())
        # a subresource may return another kind, and so may a delete
        own = not request.subresource or request.subresource == "status"
        if own and request.verb != "delete":
            return self._decoder_for(False).object(body)
        return ObjectDecoder(cache=self._cache, managed_fields=self._managed_fields).object(body)

    def _call(self, request: Request, timeout: float | None) -> bytes:
        try:
            return self._backend.call(request, timeout)
        except KindNotFoundError:
            self._info = None
            raise

    def _decoder_for(self, metadata_only: bool) -> ObjectDecoder:
        decoder = self._metadata_decoder if metadata_only else self._decoder
        assert decoder is not None
        return decoder
