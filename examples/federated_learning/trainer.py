"""A training worker. Its data stay on its node: only the weights of the network go to the aggregator."""

import io
import time
from urllib.request import urlopen

import numpy as np
from network import Array, Network
from sedna_worker import Reporter, settings

AGGREGATOR = f"http://{settings.agg_ip}:{settings.agg_port}/{settings.worker_name}"


def call(body: bytes | None = None) -> list[Array]:
    """Send a request to the aggregator, again and again until it answers."""
    while True:
        try:
            with urlopen(AGGREGATOR, body) as response, np.load(io.BytesIO(response.read())) as answer:
                return [answer[name] for name in answer.files]
        except OSError as error:
            print(f"the aggregator does not answer: {error}", flush=True)
            time.sleep(0.2)


reporter = Reporter("FederatedLearningJob")
with np.load(settings.train_dataset_url) as data:
    x, y = data["x"], data["y"]
while True:
    number, last, *weights = call()
    if last:
        break
    network = Network(weights)
    print(f"round {number + 1}: starts with accuracy {network.accuracy(x, y):.2f} on own data", flush=True)
    network.train(x, y, epochs=settings.get("EPOCHS", 2))
    update = io.BytesIO()
    np.savez(update, len(y), *network.weights)
    call(update.getvalue())  # returns when all trainers have sent theirs
    reporter.round(int(number) + 1)
