"""The wire format of Sedna's local controllers. Each WebSocket message (a "frame") is one JSON text.

A message has a header and a content. The header identifies an object and an operation. The content is base64-encoded
JSON, and holds either the object or a report about the object.

A worker whose node has no local controller posts its reports directly to the manager, at
`LC_SERVER/sedna/workers/WORKER_NAME/info`.
"""

import base64
import json
import re
from dataclasses import dataclass, field
from typing import Any, Literal

from pysedna.sedna.edge.errors import BadFrame
from pysedna.sedna.edge.objects import Key
from pysedna.serving.json_size import check_decoded_size, decoded_size

type Operation = Literal["insert", "delete"]
"""The operations that the manager sends. Local controllers have no `update` operation, so a change is an `insert`."""

MAX_FRAME = 4 * 1024 * 1024
"""The size of the largest WebSocket message that is accepted, in bytes. A typical report has a few hundred bytes."""
_MAX_DECODED = 16 << 20
WORKER_REPORT_PATH = re.compile(r"/sedna/workers/[^/]+/info")
_UNNAMED_KIND = "default"
_FEDERATED_WORKER = re.compile(r"trainworker-(.+)-\d+")


@dataclass(frozen=True, slots=True)
class Report:
    """What a local controller reports about an object."""

    key: Key
    content: dict[str, Any]
    size: int = field(default=0, compare=False)
    """The approximate memory use of the report, in bytes."""
    node: str | None = field(default=None, compare=False)
    """The node that sent the report, or None if a worker posted the report directly."""


def encode(operation: Operation, key: Key, content: bytes) -> str:
    """Return the WebSocket message that tells a local controller to insert or delete an object. `content` is JSON."""
    header = {
        "namespace": key.namespace,
        "resourceKind": key.kind,
        "resourceName": key.name,
        "operation": operation,
    }
    return json.dumps({"header": header, "content": base64.b64encode(content).decode()})


def decode(frame: str | bytes) -> Report | None:
    """Return the report in a WebSocket message from a local controller.

    Returns None if the report is empty. Also returns None for the greeting that a local controller sends when it
    connects, which consists only of a header. Raises BadFrame if the message is malformed.
    """
    message = _parse_object(frame, "the frame")
    if "header" not in message and "resourceKind" in message:
        return None
    header = message.get("header")
    if not isinstance(header, dict) or header.get("operation") != "status":
        raise BadFrame("the header: expected the operation 'status'")
    names = [header.get(name) for name in ("resourceKind", "namespace", "resourceName")]
    if not all(isinstance(name, str) and name for name in names):
        raise BadFrame("the header: expected a resourceKind, namespace and resourceName")
    encoded = message.get("content") or ""
    try:
        content = base64.b64decode(encoded, validate=True)
    except (ValueError, TypeError) as error:
        raise BadFrame(f"the content is not base64: {error}") from error
    if not content or content.strip() == b"null":
        return None
    key = Key(header["resourceKind"].lower(), header["namespace"], header["resourceName"])
    return Report(key, _parse_object(content, "the content"), decoded_size(content))


def _parse_object(text: str | bytes, what: str) -> dict[str, Any]:
    """Decode a JSON object from a client. Raises BadFrame, using `what` to describe the input in the error message."""
    data = text.encode(errors="surrogatepass") if isinstance(text, str) else text
    try:
        check_decoded_size(data, _MAX_DECODED)
    except ValueError as error:
        raise BadFrame(f"{what} is too large: {error}") from error
    try:
        value = json.loads(data.decode())
    except (ValueError, RecursionError) as error:
        raise BadFrame(f"{what} is not JSON: {error}") from error
    if not isinstance(value, dict):
        raise BadFrame(f"{what}: expected a JSON object, got {type(value).__name__}")
    return value


def worker_report(body: bytes) -> Report:
    """Convert a worker's HTTP report into the report that a local controller would send about the worker's job.

    A report normally names the kind and the name of its job. But a federated learning worker that uses Sedna's library
    sends "default" as the kind. For such a report, the job's name is extracted from the worker's name.

    Raises BadFrame if the report is malformed.
    """
    message = _parse_object(body, "the report")
    kind, name = message.get("ownerKind"), message.get("ownerName")
    if kind == _UNNAMED_KIND and (worker := _FEDERATED_WORKER.fullmatch(str(message.get("name")))):
        kind, name = "federatedlearningjob", worker[1]
    owner = {"ownerKind": kind, "namespace": message.get("namespace"), "ownerName": name}
    for key, value in owner.items():
        if not isinstance(value, str) or not value:
            raise BadFrame(f"the report: expected a string for {key}, got {value!r:.80}")
    output = {"models": message.get("results"), "ownerInfo": message.get("ownerInfo")}
    content = {"phase": message.get("kind"), "status": message.get("status"), "output": output}
    return Report(Key(str(kind).lower(), str(owner["namespace"]), str(name)), content, decoded_size(body))
