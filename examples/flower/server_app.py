"""The ServerApp. It runs in the aggregation worker, averages the weights of all trainers, and saves the model."""

import numpy as np
from flwr.app import ArrayRecord, Context
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp.strategy import FedAvg
from network import Network
from sedna_worker import settings

app = ServerApp()


@app.main()
def main(grid: Grid, context: Context) -> None:
    trainers, rounds = settings.participants_count, int(context.run_config["rounds"])
    strategy = FedAvg(min_train_nodes=trainers, min_evaluate_nodes=trainers, min_available_nodes=trainers)
    result = strategy.start(grid, ArrayRecord(Network().weights), num_rounds=rounds)
    if not result.arrays:  # FedAvg continues when trainers fail, even if all of them do
        raise RuntimeError("no trainer has returned weights: see the logs of the trainers")
    path = f"{settings.model_url}/model.npz"
    np.savez(path, *result.arrays.to_numpy_ndarrays())
    print(f"saved {path}", flush=True)
