"""Creates, reads and waits for the objects of one namespace."""

from collections.abc import Callable
from typing import Any

from informers import Client, Object
from informers.errors import NotFoundError
from informers.objects.views import Json

WAIT = 60.0


class Kit:
    """Short ways to objects of one namespace."""

    def __init__(self, client: Client, namespace: str) -> None:
        self.client = client
        self.namespace = namespace

    def create(
        self, kind: str, name: str, *, api_version: str = "v1", owners: list[Json] | None = None, **more: Any
    ) -> Object:
        metadata = {"name": name, "namespace": self.namespace, **more.pop("metadata", {})}
        if owners:
            metadata["ownerReferences"] = owners
        return self.client.resource(api_version, kind).create({"metadata": metadata, **more})

    def get(self, kind: str, name: str, *, api_version: str = "v1") -> Object | None:
        try:
            return self.client.resource(api_version, kind).get(f"{self.namespace}/{name}")
        except NotFoundError:
            return None

    def list(self, kind: str, *, api_version: str = "v1", **options: Any) -> list[Object]:
        return list(self.client.resource(api_version, kind).list(namespace=self.namespace, **options).items)

    def delete(self, kind: str, name: str, *, api_version: str = "v1", **options: Any) -> None:
        self.client.resource(api_version, kind).delete(f"{self.namespace}/{name}", **options)

    def wait(
        self, kind: str, name: str, holds: Callable[[Object | None], Any], *, api_version: str = "v1"
    ) -> Object | None:
        resource = self.client.resource(api_version, kind)
        return resource.wait_until(f"{self.namespace}/{name}", lambda obj: bool(holds(obj)), WAIT)

    def gone(self, kind: str, name: str, *, api_version: str = "v1") -> None:
        self.wait(kind, name, lambda obj: obj is None, api_version=api_version)

    def pod(self, name: str, *, annotations: dict[str, str] | None = None, **spec: Any) -> Object:
        spec = {"containers": [{"name": "main", "image": "img"}], **spec}
        return self.create("Pod", name, metadata={"annotations": annotations or {}}, spec=spec)
