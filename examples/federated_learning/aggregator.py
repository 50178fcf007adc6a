"""The aggregation worker. In each round, it waits for the weights of all trainers and computes their average."""

import io
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import numpy as np
from network import Array, Network
from sedna_worker import settings

TRAINERS, ROUNDS = settings.participants_count, settings.get("ROUNDS", 20)
FOLDER = settings.model_url


class Handler(BaseHTTPRequestHandler):
    """Trainers GET the current average, and POST their weights. The path is the name of the trainer."""

    def do_GET(self) -> None:
        last = finished_rounds == ROUNDS
        self.answer(finished_rounds, last, *average)
        if last:
            with changed:
                informed.add(self.path)
                changed.notify_all()

    def do_POST(self) -> None:
        with np.load(io.BytesIO(self.rfile.read(int(self.headers["Content-Length"])))) as sent:
            update = [sent[name] for name in sent.files]
        with changed:
            number = finished_rounds
            updates[self.path] = update  # a trainer that was replaced counts once
            if len(updates) == TRAINERS:
                finish_round()
            changed.wait_for(lambda: finished_rounds > number or finished_rounds == ROUNDS)
        self.answer()

    def answer(self, *values: object) -> None:
        body = io.BytesIO()
        np.savez(body, *values)  # type: ignore[arg-type, unused-ignore]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body.getvalue())

    def log_request(self, *_: object) -> None:
        """Log no requests."""


def finish_round() -> None:
    """Compute the new average. Trainers with more examples have more influence."""
    global average, finished_rounds
    examples, *weights = zip(*updates.values(), strict=True)
    average = [np.average(part, axis=0, weights=examples) for part in weights]
    updates.clear()
    finished_rounds += 1
    print(f"round {finished_rounds}: accuracy {Network(average).accuracy(x, y):.2f}", flush=True)
    changed.notify_all()


with np.load(f"{FOLDER}/test.npz") as data:
    x, y = data["x"], data["y"]
average, finished_rounds = Network().weights, 0
updates: dict[str, list[Array]] = {}
informed: set[str] = set()  # the trainers that know that the training is over
changed = threading.Condition()
server = ThreadingHTTPServer((settings.agg_bind_ip, settings.agg_bind_port), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
with changed:
    changed.wait_for(lambda: len(informed) == TRAINERS)
np.savez(f"{FOLDER}/model.npz", *average)
print(f"saved {FOLDER}/model.npz", flush=True)
