"""The ClientApp. The SuperNode of each training worker runs it, with the environment of that worker."""

import numpy as np
from flwr.app import ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from network import Network
from sedna_worker import Reporter, settings

app = ClientApp()


@app.train()
def train(message: Message, context: Context) -> Message:
    """Train the common model on the data of this node."""
    network = Network(message.content["arrays"].to_numpy_ndarrays())
    with np.load(settings.train_dataset_url) as data:
        x, y = data["x"], data["y"]
    network.train(x, y, epochs=int(context.run_config["epochs"]))
    reply = {"arrays": ArrayRecord(network.weights), "metrics": MetricRecord({"num-examples": len(y)})}
    return Message(RecordDict(reply), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    """Measure the accuracy of the common model at the end of a round."""
    network = Network(message.content["arrays"].to_numpy_ndarrays())
    with np.load(f"{settings.model_url}/test.npz") as data:
        x, y = data["x"], data["y"]
    accuracy = network.accuracy(x, y)
    reporter = Reporter("FederatedLearningJob")
    reporter.round(message.content["config"]["server-round"], accuracy=round(accuracy, 2))
    reporter.close()  # Flower starts a process per message, and may end it abruptly
    metrics = MetricRecord({"accuracy": accuracy, "num-examples": len(y)})
    return Message(RecordDict({"metrics": metrics}), reply_to=message)
