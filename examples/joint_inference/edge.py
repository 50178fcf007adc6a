"""The edge worker: a small model that asks the big one about the examples that it is unsure about."""

import json
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.request import Request, urlopen

from model import probabilities
from sedna_worker import InferenceCounters, settings

BIG_MODEL = f"http://{settings.big_model_ip}:{settings.big_model_port}/{settings.service_name}/predict"
THRESHOLD = float(settings.hem_parameters["threshold"])
counters = InferenceCounters()


def classify(examples: list[list[float]]) -> list[int]:
    """The kind of each example."""
    sure = probabilities(examples)
    kinds: list[int] = sure.argmax(1).tolist()
    hard = [index for index, most in enumerate(sure.max(1)) if most < THRESHOLD]
    answers = ask_big_model([examples[index] for index in hard]) if hard else []
    for index, kind in zip(hard, answers, strict=bool(answers)):
        kinds[index] = kind
    counters.count(len(examples), hard=len(hard), cloud_unreachable=len(hard) - len(answers))
    return kinds


def ask_big_model(examples: list[list[float]]) -> list[int]:
    """The kind of each example. Empty if the cloud does not answer: then the small model decides alone."""
    request = Request(BIG_MODEL, json.dumps({"data": examples}).encode(), {"Content-Type": "application/json"})
    try:
        with urlopen(request, timeout=2) as response:
            return list(json.load(response)["result"])
    except OSError as error:
        print(f"{BIG_MODEL} does not answer: {error}", flush=True)
        return []


class Handler(BaseHTTPRequestHandler):
    """Takes {"data": [example, ...]}, and answers {"result": [kind, ...]}."""

    def do_POST(self) -> None:
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["data"]
        kinds = classify(asked)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"result": kinds}).encode())

    def log_request(self, *_: object) -> None:
        """Log no requests."""


HTTPServer(("", 8080), Handler).serve_forever()
