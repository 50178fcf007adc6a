"""Carries out write requests: decodes the body, calls the admission webhooks, and updates the store.

Writes are coroutines because they wait for webhooks. If there are no webhooks, a write finishes without suspending.
No lock is held during a webhook call. If another request changes the object during the call, the write starts again
with the changed object.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Literal

from informers import BadRequestError, ForbiddenError, Json, NotFoundError, ObjectKey
from pysedna.admission.review import Kind as RequestKind
from pysedna.admission.review import Request, Resource
from pysedna.testing.apiserver.builtin.binding import bind_pod
from pysedna.testing.apiserver.builtin.reading import read
from pysedna.testing.apiserver.builtin.schemas import schema_of
from pysedna.testing.apiserver.registry import patches, scale
from pysedna.testing.apiserver.registry.admission.webhooks import Call, Review, has_webhooks
from pysedna.testing.apiserver.registry.backend import Registry, WriteOptions, decoding, metadata_of
from pysedna.testing.apiserver.registry.kinds import Kind
from pysedna.testing.apiserver.registry.reviews import USER
from pysedna.testing.apiserver.store import DeleteOptions, Deletion, FieldError, Listing, ResourceType, Stored, invalid
from pysedna.testing.apiserver.store.failures import conflict, unreadable_patch, version_conflict

_ATTEMPTS = 5
"""How many times a write is attempted if other requests keep changing the object during the webhook calls."""
_BODIES = {"binding": RequestKind("", "v1", "Binding"), "scale": RequestKind("autoscaling", "v1", "Scale")}
_BINDING = ResourceType("", "v1", "Binding", "bindings")
_SCALE = ResourceType("autoscaling", "v1", "Scale", "scales")
type Operation = Literal["CREATE", "UPDATE", "DELETE"]


class Writes:
    """Creates, changes and deletes the objects of a registry.

    :param call_webhook: a function that sends an AdmissionReview to a webhook, and returns the body of the response or
        raises `CallError`. If it is None, webhook configurations have no effect.
    """

    def __init__(self, registry: Registry, call_webhook: Call | None) -> None:
        self._registry = registry
        self._store = registry.store
        self._call_webhook = call_webhook

    async def create(self, kind: Kind, namespace: str, body: Json, options: WriteOptions) -> Stored:
        return await self._create(kind, namespace, self._decode(kind, None, body, None, options), options)

    async def _create(self, kind: Kind, namespace: str, obj: Json, options: WriteOptions) -> Stored:
        if kind.resource.namespaced:
            self._registry.check_namespace(kind, namespace, obj)
        name = obj["metadata"].get("name", "")
        review = self._review("CREATE", kind, kind.resource.key(namespace, name), None, options)
        if review is None:
            stored = self._store.create(kind.resource, obj, namespace=namespace, dry_run=options.dry_run)
            self._registry.settle()
            return stored
        if kind.resource.namespaced:
            obj["metadata"].setdefault("namespace", namespace)
        obj = await self._mutate(review, kind, obj, None)
        draft = self._store.create(kind.resource, obj, namespace=namespace, dry_run=True)
        await review.validate(kind.serve(draft.object), None)
        if options.dry_run:
            return draft
        if kind.resource.namespaced:  # the namespace may have been deleted while the webhooks were being called
            self._registry.check_namespace(kind, namespace, obj)
        stored = self._store.store_draft(kind.resource, draft)
        self._registry.settle()
        return stored

    async def replace(
        self, kind: Kind, key: ObjectKey, body: Json, subresource: str | None, options: WriteOptions
    ) -> Stored:
        def change(old: Json) -> Json:
            return body if subresource == "scale" else self._decode(kind, old, body, subresource, options)

        return await self._update(kind, key, subresource, options, change)

    async def patch(
        self, kind: Kind, key: ObjectKey, media_type: str, patch: Any, subresource: str | None, options: WriteOptions
    ) -> Stored:
        def change(old: Json) -> Json:
            with decoding(kind.resource.kind):
                new = patches.apply(media_type, patch, old, schema_of(kind.resource))
            uid, version = metadata_of(new).get("uid"), metadata_of(new).get("resourceVersion")
            # A patch that changes the uid is rejected as invalid. But if the patched object also has an outdated
            # resourceVersion, the client must get a 409 Conflict, so the uid check is skipped in that case.
            is_stale = version and version != old["metadata"]["resourceVersion"]
            if uid and uid != old["metadata"]["uid"] and not is_stale:
                problem = FieldError.invalid("metadata.uid", uid, "field is immutable")
                raise invalid(kind.resource.group, kind.resource.kind, key.name, [problem])
            try:
                return new if subresource == "scale" else self._decode(kind, old, new, subresource, options)
            except BadRequestError as error:
                raise unreadable_patch(new, error) from error

        return await self._update(kind, key, subresource, options, change)

    async def apply(
        self, kind: Kind, key: ObjectKey, config: Json, subresource: str | None, options: WriteOptions
    ) -> tuple[Stored, bool]:
        """Perform a server-side apply, and return the stored object and whether the apply created it."""

        def change(old: Json | None) -> Json:
            return self._registry.server_side_apply(kind, old, config, subresource, options)

        if subresource is not None or self._store.find(kind.resource, key) is not None:
            return await self._update(kind, key, subresource, options, change), False
        obj = change(None)
        if uid := obj["metadata"].get("uid"):
            text = f"uid mismatch: the provided object specified uid {uid}, and no existing object was found"
            raise conflict(kind.resource, key.name, text)
        obj["metadata"].pop("resourceVersion", None)  # resourceVersion is a precondition only for an existing object
        if obj["metadata"].setdefault("name", key.name) != key.name:
            text = f"the name of the object ({obj['metadata']['name']}) does not match the name on the URL ({key.name})"
            raise BadRequestError(text)
        return await self._create(kind, key.namespace, obj, options), True

    async def delete(self, kind: Kind, key: ObjectKey, deletion: DeleteOptions, options: WriteOptions) -> Deletion:
        if kind.resource.kind == "Namespace" and key.name in ("default", "kube-public", "kube-system"):
            raise ForbiddenError(
                f'namespaces "{key.name}" is forbidden: this namespace may not be deleted',
                details={"name": key.name, "kind": "namespaces"},
            )
        return await self._delete(kind, key, deletion, options, self._review("DELETE", kind, key, None, options))

    async def _delete(
        self, kind: Kind, key: ObjectKey, deletion: DeleteOptions, options: WriteOptions, review: Review | None
    ) -> Deletion:
        for _ in range(_ATTEMPTS):
            current = self._store.get(kind.resource, key)
            if review is not None:
                await review.validate_deletion(kind.serve(current.object))
            if self._store.find(kind.resource, key) is current:
                deleted = self._store.delete(kind.resource, key, deletion, dry_run=options.dry_run)
                self._registry.settle()
                return deleted
        raise version_conflict(kind.resource, key.name)

    async def delete_collection(
        self, kind: Kind, deletion: DeleteOptions, options: WriteOptions, **selection: Any
    ) -> Listing:
        """Delete all matching objects, and return them as they were before the deletion."""
        chosen = self._store.list(kind.resource, **selection)
        for stored in chosen.items:
            # As in Kubernetes, the admission request has an empty name. Webhooks find the name in oldObject.
            review = self._review("DELETE", kind, ObjectKey(stored.key.namespace, ""), None, options)
            with suppress(NotFoundError):  # the object may have been deleted in the meantime
                await self._delete(kind, stored.key, deletion, options, review)
        return chosen

    async def bind(self, kind: Kind, key: ObjectKey, binding: Json, options: WriteOptions) -> None:
        """Bind a pod to a node. Raises `ConflictError` if it is already bound."""
        review = self._review("CREATE", kind, key, "binding", options)
        if review is not None:
            binding = {"apiVersion": "v1", "kind": "Binding", **binding}
            binding["metadata"] = {**metadata_of(binding), "name": key.name, "namespace": key.namespace}
            binding = await review.mutate(_binding(binding), None, _binding)
            await review.validate(binding, None)
        with decoding("Binding"):
            pod = bind_pod(kind.resource, self._store.get(kind.resource, key), binding, self._registry.now())
        self._store.update(kind.resource, key, pod, subresource="binding", dry_run=options.dry_run)

    async def _update(
        self,
        kind: Kind,
        key: ObjectKey,
        subresource: str | None,
        options: WriteOptions,
        change: Callable[[Json], Json],
    ) -> Stored:
        """Call `change` with the current object (or its Scale, for the scale subresource), and store the result.

        Another request can change the object while the webhooks are being called. In that case the update starts again,
        and `change` is called with the changed object.
        """
        scaled = subresource == "scale"
        review = self._review("UPDATE", kind, key, subresource, options)

        def view(stored: Stored) -> Json:
            return scale.from_object(kind, stored.object) if scaled else kind.serve(stored.object)

        for _ in range(_ATTEMPTS):
            current = self._store.get(kind.resource, key)
            old = view(current)
            new = _scale(change(old)) if scaled else change(old)
            if review is not None:
                new = await (review.mutate(new, old, _scale) if scaled else self._mutate(review, kind, new, old))
                if self._store.find(kind.resource, key) is not current:
                    continue
            if scaled:
                with decoding("Scale"):
                    new = scale.set_replicas(kind, current.object, new)
                new = self._decode(kind, kind.serve(current.object), new, subresource, options)
            store = partial(self._store.update, kind.resource, key, new, subresource=None if scaled else subresource)
            if review is not None:
                await review.validate(view(store(dry_run=True)), old)
                if self._store.find(kind.resource, key) is not current:
                    continue
            stored = store(dry_run=options.dry_run)
            self._registry.settle()
            return stored
        raise version_conflict(kind.resource, key.name)

    def _decode(self, kind: Kind, old: Json | None, body: Json, subresource: str | None, options: WriteOptions) -> Json:
        """Return the object in a request body, with its defaults and its updated `metadata.managedFields`."""
        obj = self._registry.decode(kind, old, body, subresource, options)
        return self._registry.update_managed_fields(kind, old, obj, subresource, options)

    # Webhooks

    async def _mutate(self, review: Review, kind: Kind, new: Json, old: Json | None) -> Json:
        """Return the object with the patches of the mutating webhooks applied. The result is not yet validated."""

        def complete(patched: Json) -> Json:
            return self._registry.decode(kind, old, patched, None, WriteOptions(quiet=True))

        return await review.mutate(new, old, complete)

    def _review(
        self, operation: Operation, kind: Kind, key: ObjectKey, subresource: str | None, options: WriteOptions
    ) -> Review | None:
        """Return the `Review` that calls the webhooks for a write, or None if there are no webhooks to call."""
        if self._call_webhook is None or not has_webhooks(self._store, kind.resource):
            return None
        name = f"{operation.capitalize()}Options"
        request = Request(
            uid="",
            operation=operation,
            kind=_BODIES.get(subresource or "") or RequestKind(kind.resource.group, kind.version, kind.resource.kind),
            resource=Resource(kind.resource.group, kind.version, kind.resource.plural),
            subresource=subresource or "",
            name=key.name,
            namespace=key.name if kind.resource.qualified == "namespaces" else key.namespace,
            user=USER,
            dry_run=options.dry_run,
            options={"kind": name, "apiVersion": "meta.k8s.io/v1", **({"dryRun": ["All"]} if options.dry_run else {})},
        )
        versions = [served.version for served in self._registry.kinds.named(kind.resource.qualified)]
        return Review(self._store, self._call_webhook, request, versions, options.warnings)


def _scale(body: Json) -> Json:
    return read(_SCALE, body)[0]


def _binding(body: Json) -> Json:
    return read(_BINDING, body)[0]
