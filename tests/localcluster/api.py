"""Plain HTTP requests to an embedded API server."""

from __future__ import annotations

import json

import urllib3

from pysedna.localcluster.http.server import ApiServer
from tests.support.http import Answer, Stream


class Api:
    def __init__(self, server: ApiServer) -> None:
        self.server = server
        self.address = server.address
        self._pool = urllib3.PoolManager(maxsize=32, retries=False, timeout=30)
        self._streams: list[Stream] = []

    def __call__(
        self, method: str, path: str, body: object = None, *, content: str = "application/json", **headers: str
    ) -> Answer:
        data = body if isinstance(body, bytes | None) else json.dumps(body).encode()
        sent = {"Content-Type": content, **{name.replace("_", "-"): value for name, value in headers.items()}}
        return Answer(self._pool.request(method, self.address + path, body=data, headers=sent))

    def get(self, path: str, **headers: str) -> Answer:
        return self("GET", path, **headers)

    def merge(self, path: str, patch: object) -> Answer:
        return self("PATCH", path, patch, content="application/merge-patch+json")

    def watch(self, path: str, **headers: str) -> Stream:
        response = self._pool.request("GET", self.address + path, preload_content=False, headers=headers)
        assert response.status == 200, response.data
        stream = Stream(response)
        self._streams.append(stream)
        return stream

    def close(self) -> None:
        for stream in self._streams:
            stream.close()
        self._pool.clear()
