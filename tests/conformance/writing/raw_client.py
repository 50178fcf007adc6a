"""Requests whose errors are returned, not raised."""

import json

from informers.errors import ApiError
from informers.objects.views import Json
from informers.rest.client import Client

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


class RawClient:
    """Returns the decoded body of each request, also a `Status`. Needs no HTTP, so it works on a `FakeClient`."""

    def __init__(self, client: Client) -> None:
        self.client = client

    def __call__(
        self, method: str, path: str, body: object = None, *, content: str = "application/json", **query: str
    ) -> Json:
        data = None if body is None else json.dumps(body).encode()
        try:
            answer = self.client.raw(method, path, query=query, body=data, headers={"Content-Type": content})
        except ApiError as error:
            return error.to_status()
        found: Json = json.loads(answer)
        return found

    def get(self, path: str, **query: str) -> Json:
        return self("GET", path, **query)

    def table(self, path: str) -> Json:
        """A list as kubectl asks for it."""
        found: Json = json.loads(self.client.raw("GET", path, headers={"Accept": TABLE}))
        return found

    def create(self, path: str, body: Json, **query: str) -> Json:
        return self("POST", path, body, **query)

    def replace(self, path: str, body: Json, **query: str) -> Json:
        return self("PUT", path, body, **query)

    def merge(self, path: str, patch: object, **query: str) -> Json:
        return self("PATCH", path, patch, content="application/merge-patch+json", **query)

    def json_patch(self, path: str, patch: object, **query: str) -> Json:
        return self("PATCH", path, patch, content="application/json-patch+json", **query)

    def strategic(self, path: str, patch: object, **query: str) -> Json:
        return self("PATCH", path, patch, content="application/strategic-merge-patch+json", **query)

    def apply(self, path: str, config: Json, manager: str = "me", **query: str) -> Json:
        """Server-side apply."""
        return self("PATCH", path, config, content="application/apply-patch+yaml", fieldManager=manager, **query)

    def delete(self, path: str, options: Json | None = None, **query: str) -> Json:
        return self("DELETE", path, options, **query)
