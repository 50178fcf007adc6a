"""The cloud worker: answers what the small model is unsure about. It speaks the protocol of Sedna's library."""

import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from model import probabilities
from sedna_worker import settings


class Handler(BaseHTTPRequestHandler):
    """Takes {"data": [example, ...]}, and answers {"result": [kind, ...]}."""

    def do_POST(self) -> None:
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["data"]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"result": probabilities(asked).argmax(1).tolist()}).encode())

    def log_request(self, *_: object) -> None:
        """Log no requests."""


address = settings.big_model_bind_ip, settings.big_model_bind_port
print(f"the big model answers at {address}", flush=True)
ThreadingHTTPServer(address, Handler).serve_forever()
