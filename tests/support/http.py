"""Plain HTTP, for tests that look at status codes, headers and bytes."""

import json
import urllib.error
import urllib.request
from collections.abc import Iterator

import urllib3

from informers.objects.views import Json
from tests.support.waiting import TIMEOUT


def http_get(url: str) -> tuple[int, str]:
    """Return the status code and the text of the response."""
    try:
        with urllib.request.urlopen(url, timeout=TIMEOUT) as reply:
            return reply.status, reply.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()


class Answer:
    """What came back, whatever the code was."""

    def __init__(self, response: urllib3.BaseHTTPResponse) -> None:
        self.status = response.status
        self.headers = response.headers
        self.text = response.data.decode()

    def __repr__(self) -> str:
        return f"{self.status} {self.text}"

    @property
    def json(self) -> Json:
        found: Json = json.loads(self.text)
        return found

    @property
    def metadata(self) -> Json:
        found: Json = self.json["metadata"]
        return found

    @property
    def version(self) -> str:
        return str(self.metadata["resourceVersion"])

    @property
    def names(self) -> list[str]:
        return [item["metadata"]["name"] for item in self.json["items"]]

    @property
    def causes(self) -> list[tuple[str, str]]:
        """(reason, field) of each cause of a Status."""
        return [(cause.get("reason", ""), cause.get("field", "")) for cause in self.json["details"].get("causes", [])]

    def refused(self, status: int, reason: str) -> Json:
        """The Status, after a look at its code and reason."""
        found = self.json
        assert self.status == status, self
        assert (found["kind"], found["apiVersion"], found["status"]) == ("Status", "v1", "Failure")
        assert (found["code"], found.get("reason", "")) == (status, reason), self
        return found


class Stream:
    """The events of an open watch, one `next` each."""

    def __init__(self, response: urllib3.BaseHTTPResponse) -> None:
        self.response = response
        self._lines = self._split()

    def _split(self) -> Iterator[bytes]:
        rest = b""
        for chunk in self.response.stream(1 << 16):
            *lines, rest = (rest + chunk).split(b"\n")
            yield from lines

    def __iter__(self) -> Iterator[Json]:
        return (json.loads(line) for line in self._lines)

    def next(self) -> Json:
        found: Json = json.loads(next(self._lines))
        return found

    def seen(self, count: int) -> list[tuple[str, str]]:
        """Type and name of the next events."""
        events = [self.next() for _ in range(count)]
        return [(event["type"], event["object"]["metadata"].get("name", "")) for event in events]

    def close(self) -> None:
        self.response.close()
