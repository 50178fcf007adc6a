"""The edge worker: a small model that asks the big one about the examples that it is unsure about."""

from __future__ import annotations

import json
import os
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any
from urllib.request import Request, urlopen

from model import probabilities

JOB, NAME = os.environ["JOB_NAME"], os.environ["WORKER_NAME"]
BIG_MODEL = f"http://{os.environ['BIG_MODEL_IP']}:{os.environ['BIG_MODEL_PORT']}/{JOB}/predict"
THRESHOLD = {parameter["key"]: float(parameter["value"]) for parameter in json.loads(os.environ["HEM_PARAMETERS"])}[
    "threshold"
]
counters = {"inferenceNumber": 0, "hardExampleNumber": 0}


def classify(examples: list[list[float]]) -> list[int]:
    """The kind of each example."""
    sure = probabilities(examples)
    kinds: list[int] = sure.argmax(1).tolist()
    hard = [index for index, most in enumerate(sure.max(1)) if most < THRESHOLD]
    if hard:
        answer = post(BIG_MODEL, {"data": [examples[index] for index in hard]})
        for index, kind in zip(hard, answer["result"] if answer else [], strict=bool(answer)):
            kinds[index] = kind
    counters["inferenceNumber"] += len(examples)
    counters["hardExampleNumber"] += len(hard)
    return kinds


def report() -> None:
    """Tell the local controller the counters. They appear in the status of the service."""
    owner = {"namespace": os.environ["NAMESPACE"], "ownerKind": "jointinferenceservice", "ownerName": JOB}
    progress = {"name": NAME, "kind": "inference", "status": "running", "ownerInfo": counters}
    post(f"{os.environ['LC_SERVER']}/sedna/workers/{NAME}/info", owner | progress)


def post(url: str, message: dict[str, Any]) -> Any:
    """Return the answer, or None if there is none: then the small model decides alone."""
    request = Request(url, json.dumps(message).encode(), {"Content-Type": "application/json"})
    try:
        with urlopen(request, timeout=2) as response:
            return json.load(response)
    except OSError as error:
        print(f"{url} does not answer: {error}", flush=True)
        return None


class Handler(BaseHTTPRequestHandler):
    """Takes {"data": [example, ...]}, and answers {"result": [kind, ...]}."""

    def do_POST(self) -> None:
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["data"]
        kinds = classify(asked)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"result": kinds}).encode())
        report()

    def log_request(self, *_: object) -> None:
        """Log no requests."""


HTTPServer(("", 8080), Handler).serve_forever()
