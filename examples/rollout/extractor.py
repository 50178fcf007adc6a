"""The worker of each site: loads a model, and uses the model to turn the pixels of a picture into features."""

import json
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from sedna_worker import settings

PIXELS = 4
model = json.loads(Path(settings.model_url).read_text())


def features(pixels: list[float]) -> list[float]:
    """Return one feature for each row of the model's weights."""
    return [sum(weight * pixel for weight, pixel in zip(row, pixels, strict=True)) for row in model["weights"]]


class Handler(BaseHTTPRequestHandler):
    """Takes {"data": [pixel, ...]}, and answers {"version": version of the model, "result": [feature, ...]}."""

    def do_POST(self) -> None:
        pixels = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["data"]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"version": model["version"], "result": features(pixels)}).encode())

    def log_request(self, *_: object) -> None:
        """Log no requests."""


features([0.0] * PIXELS)  # a model that does not fit the pictures crashes the worker here, before the worker is ready
HTTPServer(("", 6000), Handler).serve_forever()
