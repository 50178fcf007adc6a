"""What the models share: `Bug`, the manifests of their children, and short forms of plain client calls."""

import hashlib
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Annotated, Any

import msgspec

from informers import NotFoundError, Object, ObjectKey, kind_of, thaw
from pysedna.controller import Context, CustomResource, Manager, Result, Watch, create_or_update

STATEFUL_SET, DEPLOYMENT = ("apps/v1", "StatefulSet"), ("apps/v1", "Deployment")
POD, CLAIM = ("v1", "Pod"), ("v1", "PersistentVolumeClaim")
SERVICE, CONFIG_MAP, INGRESS = ("v1", "Service"), ("v1", "ConfigMap"), ("networking.k8s.io/v1", "Ingress")
OWNER = "example.com/owner"  # an annotation of pods, with the name of the custom object

type Json = dict[str, Any]
type Kind = tuple[str, str]
type Setup = Callable[[Manager], None]
Size = Annotated[int, msgspec.Meta(ge=1)]
Text = Annotated[str, msgspec.Meta(min_length=1)]


@dataclass(frozen=True, slots=True)
class Bug:
    """A reported bug. `setup(True)` returns the setup of a controller that has it, `setup(False)` the correction."""

    name: str
    source: str
    example: Json
    setup: Callable[[bool], Setup]


def bug(setup: Callable[[bool], Setup], source: str, kind: type[CustomResource], name: str, spec: Json) -> Bug:
    """Return the bug that is named after `setup`, with an example of the given kind, name and spec."""
    metadata = {"name": name, "namespace": "default"}
    example = {"apiVersion": kind.api_version, "kind": kind.__name__, "metadata": metadata, "spec": spec}
    return Bug(setup.__name__, source, example, setup)


def dereference[T](value: T | None) -> T:
    """Return an optional value without handling its absence, like the operator * of Go."""
    if value is None:
        raise TypeError("expected a value, got None")
    return value


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def child_name(owner: CustomResource, part: str) -> str:
    """Return a name that is valid for a Service and a StatefulSet, whatever the name of the owner."""
    name = f"{owner.name}-{part}"
    return name if re.fullmatch(r"[a-z][a-z0-9-]{0,51}", name) else f"x{digest(owner.name)}-{part}"


def manifest(kind: Kind, name: str, **fields: object) -> Json:
    return {"apiVersion": kind[0], "kind": kind[1], "metadata": {"name": name}, **fields}


def service(name: str, port: int, **spec: object) -> Json:
    return manifest(SERVICE, name, spec={"selector": {"app": name}, "ports": [{"port": port}], **spec})


def workload(kind: Kind, owner: CustomResource, part: str, replicas: int, image: str, **container: object) -> Json:
    """Return a Deployment or a StatefulSet. Its name is also the label "app" of its pods."""
    name = child_name(owner, part)
    template = {
        "metadata": {"labels": {"app": name}, "annotations": {OWNER: owner.name}},
        "spec": {"containers": [{"name": part, "image": image, **container}]},
    }
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    if kind == STATEFUL_SET:  # with the default policy, a pod that never becomes ready is never replaced
        spec |= {"serviceName": name, "podManagementPolicy": "Parallel"}
    return manifest(kind, name, spec=spec)


def with_claims(stateful_set: Json, storage_class: str | None = None) -> Json:
    """Give each pod of a StatefulSet the claim "data-<pod>"."""
    spec = stateful_set["spec"]
    claim: Json = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}
    if storage_class:
        claim["storageClassName"] = storage_class
    metadata = {"name": "data", "labels": spec["selector"]["matchLabels"]}
    spec["volumeClaimTemplates"] = [{"metadata": metadata, "spec": claim}]
    spec["template"]["spec"]["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    return stateful_set


def ordinal(obj: Object) -> int:
    """Return the index of a pod or a claim in its StatefulSet."""
    return int(obj.name.rpartition("-")[2])


class Operation[R: CustomResource]:
    """One reconcile of an imperative operator. Reads go to the server unless they say otherwise."""

    def __init__(self, kind: type[R], stored: Object, context: Context) -> None:
        self.kind, self.stored, self.context, self.resource = kind, stored, context, context.client.resource
        self.obj = msgspec.convert(thaw(stored), kind)

    def key(self, name: str) -> ObjectKey:
        return ObjectKey(self.obj.namespace, name)

    def cached(self) -> R | None:
        """Return the custom object as the cache has it."""
        return self.context.get(self.kind, self.obj.key)

    def get(self, kind: Kind, name: str) -> Object | None:
        with suppress(NotFoundError):
            return self.resource(kind).get(self.key(name))
        return None

    def list(self, kind: Kind, app: str) -> Sequence[Object]:
        return [*self.resource(kind).iterate(namespace=self.obj.namespace, label_selector=f"app={app}")]

    def put(self, child: Mapping[str, Any], mutate: Callable[[Json], None]) -> str:
        """Create or update a child, and return "created", "updated" or "unchanged"."""
        desired = {**child, "metadata": {**child["metadata"], "namespace": self.obj.namespace}}
        resource = self.resource(child["apiVersion"], child["kind"])
        return create_or_update(resource, desired, mutate, owner=self.stored)[1]

    def put_workload(self, child: Json) -> None:
        def mutate(draft: Json) -> None:
            if annotations := child["metadata"].get("annotations"):
                draft["metadata"].setdefault("annotations", {}).update(annotations)
            draft["spec"]["replicas"] = child["spec"]["replicas"]
            container = draft["spec"]["template"]["spec"]["containers"][0]
            container["image"] = child["spec"]["template"]["spec"]["containers"][0]["image"]

        self.put(child, mutate)

    def delete(self, kind: Kind, name: str, *, uid: str | None = None) -> None:
        with suppress(NotFoundError):
            self.resource(kind).delete(self.key(name), uid=uid)


def imperative[R: CustomResource](
    kind: type[R], sync: Callable[[Operation[R]], Result | None], *, owns: Sequence[Kind]
) -> Setup:
    """Return the setup of a controller that calls `sync` when an object, one of its children or its pods changes."""

    def reconcile(key: ObjectKey, context: Context) -> Result | None:
        try:
            stored = context.client.resource(kind_of(kind)).get(key)
        except NotFoundError:
            return None
        return None if stored.deletion_timestamp else sync(Operation(kind, stored, context))

    def owner_of(pod: Object) -> list[ObjectKey]:
        return [ObjectKey(pod.namespace, pod.annotations[OWNER])] if OWNER in pod.annotations else []

    def setup(manager: Manager) -> None:
        watches = [] if POD in owns else [Watch(POD, owner_of)]
        manager.controller(kind.__name__.lower(), kind, reconcile, owns=owns, watches=watches)
        manager.permit(kind, "get")
        manager.permit(kind, "patch", subresource="status")
        manager.permit(kind, "update", subresource="finalizers")
        manager.permit(POD, "get", "list", "patch")
        manager.permit(CLAIM, "list", "delete")
        for child in owns:
            manager.permit(child, "get", "list", "create", "update", "patch", "delete")

    return setup
