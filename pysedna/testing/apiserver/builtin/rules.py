"""The store's hooks for built-in kinds: they add server-set fields, validate objects, and handle namespace deletion.

The embedded cluster and `FakeClient` both use these hooks, so both reject the same objects with the same messages.
"""

from informers import Json
from pysedna.testing.apiserver.builtin.addresses import SERVICES, loopback_address
from pysedna.testing.apiserver.builtin.defaults import set_job_selector, set_server_fields
from pysedna.testing.apiserver.builtin.validation import spec_problems
from pysedna.testing.apiserver.store.failures import FieldError, invalid
from pysedna.testing.apiserver.store.naming import metadata_problems
from pysedna.testing.apiserver.store.store import Store
from pysedna.testing.apiserver.store.types import Hooks, ResourceType


def hooks(resource: ResourceType, store: Store) -> Hooks:
    """Return the store's hooks for a kind. The hooks expect objects that already have their defaults.

    For custom resources only the metadata is validated.
    """

    def prepare(obj: Json, old: Json | None, subresource: str | None) -> Json:
        if subresource is not None:
            return obj
        if resource.qualified == "namespaces" and old is not None:
            obj = {**obj, "spec": old["spec"]}
        obj = set_server_fields(resource, obj)
        if resource.qualified == "services":
            obj = _with_address(resource, obj, old, store)
        if resource.qualified == "jobs.batch" and old is None:
            obj = set_job_selector(obj)
        _check(resource, obj, old)
        return obj

    if resource.qualified == "namespaces":
        return Hooks(
            prepare, deleting=_mark_terminating, pending=lambda namespace: bool(namespace["spec"].get("finalizers"))
        )
    return Hooks(prepare)


def _check(resource: ResourceType, obj: Json, old: Json | None) -> None:
    """Raise InvalidError with all problems of the object. On update, ignore problems that `old` already had."""
    if old is not None and _rest(obj) == _rest(old):
        problems = list(metadata_problems(resource, obj["metadata"]))
    else:
        problems = _problems(resource, obj, old)
    if problems and old is not None:
        known = _problems(resource, old, None)
        problems = [problem for problem in problems if problem not in known]
    if problems:
        raise invalid(resource.group, resource.kind, obj["metadata"]["name"], problems)


def _problems(resource: ResourceType, obj: Json, old: Json | None) -> list[FieldError]:
    return [*metadata_problems(resource, obj["metadata"]), *spec_problems(resource, obj, old)]


def _rest(obj: Json) -> Json:
    """Return the object without its metadata and status. The remaining fields are what `spec_problems` checks."""
    return {**obj, "metadata": None, "status": None}


def _mark_terminating(namespace: Json) -> Json:
    return {**namespace, "status": {**(namespace.get("status") or {}), "phase": "Terminating"}}


def _with_address(services: ResourceType, service: Json, old: Json | None, store: Store) -> Json:
    """Return the Service with a cluster IP. If it has none, keep its previous IP or allocate a free address."""
    spec = service["spec"]
    if spec["type"] == "ExternalName" or spec.get("clusterIP"):
        return service
    address = (old or {}).get("spec", {}).get("clusterIP")
    if not address:
        taken = (other.object["spec"].get("clusterIP", "") for other in store.list(services).items)
        address = loopback_address(SERVICES, service["metadata"].get("uid", ""), taken)
    return {**service, "spec": {**spec, "clusterIP": address, "clusterIPs": [address]}}
