"""A client for the key-value store of Consul. All calls to the outside system are here, so tests can replace them."""

import urllib3
from pysedna import TemporaryError

TIMEOUT_SECONDS = 10  # without a timeout, one call that gets no answer would block a worker forever
RETRY_SECONDS = 10


class Consul:
    """The store of the server at `host`, which is a URL such as https://consul.example.com:8501."""

    def __init__(self, host: str, token: str) -> None:
        self._host, self._headers = host, {"X-Consul-Token": token}

    def get(self, key: str) -> str | None:
        """Return the value of a key, or None if the key does not exist."""
        response = self._request("GET", f"{key}?raw")
        return None if response.status == 404 else response.data.decode(errors="replace")

    def put(self, key: str, value: str) -> None:
        """Create or replace a key."""
        self._request("PUT", key, value.encode())

    def delete(self, key: str) -> None:
        """Delete a key, if it exists."""
        self._request("DELETE", key)

    def _request(self, method: str, path: str, body: bytes | None = None) -> urllib3.BaseHTTPResponse:
        url = f"{self._host}/v1/kv/{path}"
        try:
            response = urllib3.request(
                method, url, body=body, headers=self._headers, timeout=TIMEOUT_SECONDS, retries=False
            )
        except urllib3.exceptions.HTTPError as error:
            raise TemporaryError(f"cannot reach {self._host}: {error}", delay=RETRY_SECONDS) from error
        if response.status != 200 and (method, response.status) != ("GET", 404):
            raise TemporaryError(f"{self._host} has answered {method} with {response.status}", delay=RETRY_SECONDS)
        return response
