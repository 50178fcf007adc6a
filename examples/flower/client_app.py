"""The ClientApp. The SuperNode of each training worker runs it, with the environment of that worker."""

from __future__ import annotations

import json
import os
from urllib.request import Request, urlopen

import numpy as np
from flwr.app import ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from network import Network

app = ClientApp()


@app.train()
def train(message: Message, context: Context) -> Message:
    """Train the common model on the data of this node."""
    network = Network(message.content["arrays"].to_numpy_ndarrays())
    with np.load(os.environ["TRAIN_DATASET_URL"]) as data:
        x, y = data["x"], data["y"]
    network.train(x, y, epochs=int(context.run_config["epochs"]))
    reply = {"arrays": ArrayRecord(network.weights), "metrics": MetricRecord({"num-examples": len(y)})}
    return Message(RecordDict(reply), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    """Measure the accuracy of the common model at the end of a round."""
    network = Network(message.content["arrays"].to_numpy_ndarrays())
    with np.load(f"{os.environ['MODEL_URL']}/test.npz") as data:
        x, y = data["x"], data["y"]
    accuracy = network.accuracy(x, y)
    report(message.content["config"]["server-round"], accuracy)
    metrics = MetricRecord({"accuracy": accuracy, "num-examples": len(y)})
    return Message(RecordDict({"metrics": metrics}), reply_to=message)


def report(number: int, accuracy: float) -> None:
    """Tell the local controller the round and the accuracy. They appear in the status of the job."""
    name = os.environ["WORKER_NAME"]
    body = {
        "name": name,
        "namespace": os.environ["NAMESPACE"],
        "ownerKind": "federatedlearningjob",
        "ownerName": os.environ["JOB_NAME"],
        "kind": "train",
        "status": "running",
        "ownerInfo": {"currentRound": number},
        "results": [{"metrics": {"accuracy": round(accuracy, 2)}}],
    }
    url = f"{os.environ['LC_SERVER']}/sedna/workers/{name}/info"
    try:
        urlopen(Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"}), timeout=10).close()
    except OSError as error:
        print(f"the local controller does not answer: {error}", flush=True)
