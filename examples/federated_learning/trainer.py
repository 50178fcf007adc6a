"""A training worker. Its data stay on its node: only the weights of the network go to the aggregator."""

from __future__ import annotations

import io
import json
import os
import time
from urllib.request import Request, urlopen

import numpy as np
from network import Array, Network

JOB, NAME = os.environ["JOB_NAME"], os.environ["WORKER_NAME"]
AGGREGATOR = f"http://{os.environ['AGG_IP']}:{os.environ['AGG_PORT']}/{NAME}"


def call(body: bytes | None = None) -> list[Array]:
    """Send a request to the aggregator, again and again until it answers."""
    while True:
        try:
            with urlopen(AGGREGATOR, body) as response, np.load(io.BytesIO(response.read())) as answer:
                return [answer[name] for name in answer.files]
        except OSError as error:
            print(f"the aggregator does not answer: {error}", flush=True)
            time.sleep(0.2)


def report(number: int) -> None:
    """Tell the local controller the round. It appears in the status of the job."""
    owner = {"namespace": os.environ["NAMESPACE"], "ownerKind": "federatedlearningjob", "ownerName": JOB}
    progress = {"name": NAME, "kind": "train", "status": "running", "ownerInfo": {"currentRound": number}}
    url = f"{os.environ['LC_SERVER']}/sedna/workers/{NAME}/info"
    request = Request(url, json.dumps(owner | progress).encode(), {"Content-Type": "application/json"})
    try:
        urlopen(request, timeout=2).close()
    except OSError as error:
        print(f"the local controller does not answer: {error}", flush=True)


with np.load(os.environ["TRAIN_DATASET_URL"]) as data:
    x, y = data["x"], data["y"]
while True:
    number, last, *weights = call()
    if last:
        break
    network = Network(weights)
    print(f"round {number + 1}: starts with accuracy {network.accuracy(x, y):.2f} on own data", flush=True)
    network.train(x, y, epochs=int(os.environ.get("EPOCHS", "2")))
    update = io.BytesIO()
    np.savez(update, len(y), *network.weights)
    call(update.getvalue())  # returns when all trainers have sent theirs
    report(int(number) + 1)
