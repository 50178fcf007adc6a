"""Reports of workers whose node has no local controller: the manager takes them in its place.

A worker posts them to `LC_SERVER/sedna/workers/WORKER_NAME/info`. Pure.
"""

from __future__ import annotations

import re

from pysedna.sedna.edge.errors import BadFrame
from pysedna.sedna.edge.frames import Report, parse_json
from pysedna.sedna.edge.objects import Key
from pysedna.serving.json_size import decoded_size

PATH = re.compile(r"/sedna/workers/[^/]+/info")
_UNNAMED_KIND = "default"
_FEDERATED_WORKER = re.compile(r"trainworker-(.+)-\d+")


def worker_report(body: bytes) -> Report:
    """Return what a local controller would report about the owner of the worker. Raises BadFrame.

    Sedna's library gives federated workers an owner of the kind "default", so their owner follows from their name.
    """
    message = parse_json(body, "the report")
    if not isinstance(message, dict):
        raise BadFrame(f"the report: expected a JSON object, got {type(message).__name__}")
    kind, name = message.get("ownerKind"), message.get("ownerName")
    if kind == _UNNAMED_KIND and (worker := _FEDERATED_WORKER.fullmatch(str(message.get("name")))):
        kind, name = "federatedlearningjob", worker[1]
    owner = {"ownerKind": kind, "namespace": message.get("namespace"), "ownerName": name}
    for field, value in owner.items():
        if not isinstance(value, str) or not value:
            raise BadFrame(f"the report: expected a text as {field}, got {value!r:.80}")
    output = {"models": message.get("results"), "ownerInfo": message.get("ownerInfo")}
    content = {"phase": message.get("kind"), "status": message.get("status"), "output": output}
    return Report(Key(str(kind).lower(), str(owner["namespace"]), str(name)), content, decoded_size(body))
