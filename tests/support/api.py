"""Plain HTTP requests to an API server."""

import json
from collections.abc import Mapping
from urllib.parse import urlencode

import urllib3

from pysedna.testing.cluster.http.server import ApiServer
from tests.support.http import Answer, Stream


class Api:
    """Plain HTTP, so that tests see codes, headers and bytes. `credentials` are headers sent with each request."""

    server: ApiServer
    """The embedded server itself; set only by `of`."""

    def __init__(self, address: str, pool: urllib3.PoolManager, credentials: Mapping[str, str] | None = None) -> None:
        self.address = address
        self.pool = pool
        self.credentials = credentials or {}
        self._streams: list[Stream] = []

    @classmethod
    def of(cls, server: ApiServer) -> Api:
        """Return the API of an embedded server."""
        api = cls(server.address, urllib3.PoolManager(maxsize=32))
        api.server = server
        return api

    def __call__(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        query: Mapping[str, object] | None = None,
        content: str = "application/json",
        **headers: str,
    ) -> Answer:
        data = body if isinstance(body, bytes | None) else json.dumps(body).encode()
        sent = {**self.credentials, "Content-Type": content}
        sent |= {name.replace("_", "-"): value for name, value in headers.items()}
        return Answer(
            self.pool.request(method, self.url(path, query), body=data, headers=sent, retries=False, timeout=60)
        )

    def url(self, path: str, query: Mapping[str, object] | None = None) -> str:
        return self.address + path + (f"?{urlencode(query)}" if query else "")

    def get(self, path: str, *, accept: str = "application/json", **query: object) -> Answer:
        return self("GET", path, query=query, Accept=accept)

    def post(self, path: str, body: object, **query: object) -> Answer:
        return self("POST", path, body, query=query)

    def put(self, path: str, body: object, **query: object) -> Answer:
        return self("PUT", path, body, query=query)

    def delete(self, path: str, body: object = None, **query: object) -> Answer:
        return self("DELETE", path, body, query=query)

    def patch(self, path: str, patch: object, *, type: str = "merge", **query: object) -> Answer:
        content = {"json": "json-patch", "merge": "merge-patch", "strategic": "strategic-merge-patch"}[type]
        return self("PATCH", path, patch, query=query, content=f"application/{content}+json")

    def watch(self, path: str, *, accept: str = "application/json", **query: object) -> Stream:
        response = self.pool.request(
            "GET",
            self.url(path, {"watch": "true", **query}),
            headers={**self.credentials, "Accept": accept},
            preload_content=False,
            retries=False,
            timeout=60,
        )
        assert response.status == 200, response.data
        stream = Stream(response)
        self._streams.append(stream)
        return stream

    def close(self) -> None:
        for stream in self._streams:
            stream.response.close()
        self.pool.clear()
