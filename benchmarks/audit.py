"""Reads the audit log of an API server, which shows the requests of every operator in the same way.

The benchmark in failover.py uses these requests for its figures, and to check that each scene really took place.
"""

import json
from dataclasses import dataclass
from urllib.parse import parse_qsl, urlsplit

POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "rules": [{"level": "Metadata", "userGroups": ["system:serviceaccounts"]}],
}
"""Logs only the requests of service accounts, which are the users of the operators."""


@dataclass(frozen=True, slots=True)
class Request:
    """The latest state of a request."""

    id: str
    user: str
    verb: str
    uri: str
    status: int | None
    """None until the response has started."""
    is_complete: bool

    @property
    def is_open_watch(self) -> bool:
        """Whether the request is a watch that the server has accepted and not yet ended."""
        return self.verb == "watch" and self.status == 200 and not self.is_complete

    @property
    def is_full_list(self) -> bool:
        """Whether the server sent all objects of a kind, in a list or at the start of a watch.

        A list with several pages counts once. A list with `limit=1` only asks for the latest resourceVersion.
        """
        query = dict(parse_qsl(urlsplit(self.uri).query))
        if self.status != 200:
            return False
        if self.verb == "watch":
            return query.get("sendInitialEvents") == "true" or query.get("resourceVersion", "0") == "0"
        return self.verb == "list" and "continue" not in query and query.get("limit") != "1"


def parse(log: str) -> list[Request]:
    """Return the requests in a log. The server logs each request several times, once for each stage."""
    requests = {}
    for line in log.split("\n")[:-1]:  # the server may still be writing the last line
        event = json.loads(line)
        requests[event["auditID"]] = Request(
            event["auditID"],
            event["user"]["username"],
            event["verb"],
            event["requestURI"],
            event.get("responseStatus", {}).get("code"),
            event["stage"] in ("ResponseComplete", "Panic"),
        )
    return [*requests.values()]
