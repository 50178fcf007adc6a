"""Calls the admission webhooks for a write: first the mutating webhooks one by one, then the validating webhooks.

Other requests can change the object while the webhooks are being called. After the calls,
`pysedna.testing.apiserver.registry.writes` therefore checks whether the object has changed.
"""

import asyncio
import logging
import uuid
from collections.abc import Awaitable, Callable, Iterator

import msgspec

from informers import ApiError, ForbiddenError, Json, ObjectKey
from pysedna.admission.review import Request
from pysedna.testing.apiserver.registry.admission.configurations import GROUP
from pysedna.testing.apiserver.registry.admission.matching import conditions_match, wanted_version
from pysedna.testing.apiserver.registry.admission.responses import AdmissionResponse, CallError, internal_error, read
from pysedna.testing.apiserver.registry.kinds import built_in
from pysedna.testing.apiserver.registry.patches import json_patch
from pysedna.testing.apiserver.store import ResourceType, Store
from pysedna.testing.apiserver.store.metadata import same

type Call = Callable[[Json, bytes], Awaitable[bytes]]
type Complete = Callable[[Json], Json]
_MUTATING, _VALIDATING = (built_in(f"{type}WebhookConfiguration").resource for type in ("Mutating", "Validating"))
_log = logging.getLogger(__name__)


def has_webhooks(store: Store, resource: ResourceType) -> bool:
    """Return whether writes to a resource may need webhook calls. Webhook configurations themselves are exempt."""
    return resource.group != GROUP and bool(store.count(_MUTATING) or store.count(_VALIDATING))


class Review:
    """Calls the admission webhooks for one request.

    :param request: the admission request, without its object and old object
    :param versions: all served versions of the resource
    :param warnings: the list to which the warnings from webhooks are appended
    """

    def __init__(self, store: Store, call: Call, request: Request, versions: list[str], warnings: list[str]) -> None:
        self._store = store
        self._call = call
        self._request = request
        self._versions = versions
        self._warnings = warnings

    async def mutate(self, new: Json, old: Json | None, complete: Complete) -> Json:
        """Return the object with the patches of the mutating webhooks applied.

        The function `complete` is called after each patch, to check the patched object and add its defaults. If a
        webhook changes the object, the earlier webhooks with the reinvocation policy IfNeeded are called once more.
        """
        again: set[str] = set()
        asked: set[str] = set()
        for round in (1, 2):
            changed = False
            for name, webhook in self._webhooks(_MUTATING):
                if round == 2 and name not in again:
                    continue
                verdict = await self._send(webhook, new, old, mutating=True)
                if verdict is None:
                    continue
                patched = apply_patch(new, verdict.patch, complete) if verdict.patch else new
                if not same(new, patched):
                    new, changed = patched, True
                    again, asked = again | asked, set()
                if webhook["reinvocationPolicy"] == "IfNeeded":
                    asked.add(name)
            if not changed:
                break
        return new

    async def validate_deletion(self, old: Json) -> None:
        """Call the mutating and validating webhooks for a deletion. Raises InternalError if one returns a patch."""
        for _, webhook in self._webhooks(_MUTATING):
            verdict = await self._send(webhook, None, old, mutating=True)
            if verdict is not None and verdict.patch:
                name = f'admission webhook "{webhook["name"]}"'
                raise internal_error(
                    f"{name} attempted to modify the object, which is not supported for this operation"
                )
        await self.validate(None, old)

    async def validate(self, new: Json | None, old: Json | None) -> None:
        """Call all validating webhooks concurrently, and raise the error of the first webhook that denies the write."""
        calls = [self._send(webhook, new, old, mutating=False) for _, webhook in self._webhooks(_VALIDATING)]
        for outcome in await asyncio.gather(*calls, return_exceptions=True):
            if isinstance(outcome, BaseException):
                raise outcome

    def _webhooks(self, kind: ResourceType) -> Iterator[tuple[str, Json]]:
        """Yield a unique name and the definition of each webhook, ordered by the name of its configuration."""
        for configuration in self._store.list(kind).items:
            for webhook in configuration.object.get("webhooks") or ():
                yield f"{configuration.key.name}/{webhook['name']}", webhook

    async def _send(
        self, webhook: Json, new: Json | None, old: Json | None, *, mutating: bool
    ) -> AdmissionResponse | None:
        """Call a webhook, and return its response.

        Returns None if the webhook does not match the request, or if the call fails and the failure policy is Ignore.
        Raises ApiError if the webhook denies the request, or if the call fails and the failure policy is Fail.
        """
        uid, name = str(uuid.uuid4()), webhook["name"]
        request = msgspec.structs.replace(self._request, uid=uid, object=new, old_object=old)
        if not request.name and new is not None:  # the name may have been generated after the request arrived
            request = msgspec.structs.replace(request, name=new["metadata"].get("name", ""))
        version = wanted_version(webhook, request, self._versions, self._namespace_labels(request))
        if version is None:
            return None
        body = _body(request, version)
        if webhook.get("matchConditions") and not _conditions_met(webhook, msgspec.json.decode(body)["request"]):
            return None
        try:
            verdict = read(name, uid, await self._call(webhook, body), mutating=mutating)
        except CallError as error:
            problem = f'failed calling webhook "{name}": {error}'
            if webhook["failurePolicy"] == "Ignore":
                _log.warning("%s; it is ignored", problem)
                return None
            raise internal_error(problem) from error
        self._warnings += verdict.warnings
        if verdict.error is not None:
            raise verdict.error
        return verdict

    def _namespace_labels(self, request: Request) -> dict[str, str]:
        obj = request.object
        if request.resource.resource != "namespaces" or request.subresource or obj is None:
            found = self._store.find(built_in("Namespace").resource, ObjectKey("", request.namespace))
            obj = found.object if found is not None else None
        return (obj["metadata"].get("labels") if obj is not None else None) or {}


def apply_patch(obj: Json, patch: list[Json], complete: Complete) -> Json:
    """Return a copy of an object with a webhook's patch applied. Raises InternalError if the patch does not apply."""
    try:
        return complete(json_patch(patch, obj))
    except ApiError as error:
        raise internal_error(error.message) from error


def _conditions_met(webhook: Json, request: Json) -> bool:
    """Return whether the request satisfies a webhook's match conditions.

    If the conditions cannot be evaluated, raise ForbiddenError, unless the webhook's failure policy is Ignore.
    """
    try:
        return conditions_match(webhook["matchConditions"], request)
    except ValueError as error:
        if webhook["failurePolicy"] == "Ignore":
            return False
        resource = f"{request['resource']['resource']}.{request['resource']['group']}".rstrip(".")
        raise ForbiddenError(f'{resource} "{request["name"]}" is forbidden: {error}') from error


def _body(request: Request, version: str) -> bytes:
    """Return the encoded AdmissionReview, with its objects in the API version that the webhook matched."""
    body = msgspec.to_builtins(request)
    body |= {
        "requestKind": body["kind"],
        "requestResource": body["resource"],
        "requestSubResource": request.subresource,
    }
    body["resource"] = {**body["resource"], "version": version}
    # Convert the objects to the webhook's version, unless they are Scales. A Scale is in the group "autoscaling" and
    # not in the group of the scaled resource, so its version does not depend on the version of that resource.
    if version != request.resource.version and request.kind.group == request.resource.group:
        body["kind"] = {**body["kind"], "version": version}
        for field in ("object", "oldObject"):
            if body[field] is not None:
                body[field]["apiVersion"] = f"{request.kind.group}/{version}"
    return msgspec.json.encode({"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1", "request": body})
