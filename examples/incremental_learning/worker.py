"""The three workers of a job that learns above which temperature a machine overheats: train, eval and infer.

A sample is a line with a temperature and 1 if the machine has overheated, else 0. A model is a file with the limit.
"""

import json
import os
import random
import signal
import sys
import time
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

Samples = list[tuple[float, bool]]


def read_samples(path: str) -> Samples:
    rows = [line.split() for line in Path(path).read_text().splitlines()]
    return [(float(temperature), label == "1") for temperature, label in rows]


def read_limit(path: str) -> float:
    return float(Path(path).read_text())


def accuracy(limit: float, samples: Samples) -> float:
    return sum((temperature > limit) == overheated for temperature, overheated in samples) / len(samples)


def described(path: str) -> dict[str, Any]:
    """A model as the local controller expects it: with its path on the node, not in this container."""
    return {"format": "txt", "url": path.removeprefix(os.environ["DATA_PATH_PREFIX"])}


def report(stage: str, models: list[dict[str, Any]]) -> None:
    """Hand the result to the local controller. If that fails, the container exits and is restarted."""
    name = os.environ["WORKER_NAME"]
    job = {"namespace": os.environ["NAMESPACE"], "ownerName": os.environ["JOB_NAME"]}
    result = {"name": name, "ownerKind": "incrementallearningjob", "kind": stage, "status": "completed"}
    body = json.dumps({**job, **result, "results": models}).encode()
    url = f"{os.environ['LC_SERVER']}/sedna/workers/{name}/info"
    urlopen(Request(url, body, {"Content-Type": "application/json"}), timeout=30).close()
    print(json.dumps(models))


def train() -> None:
    samples = read_samples(os.environ["TRAIN_DATASET_URL"])
    candidates = [read_limit(os.environ["BASE_MODEL_URL"]), *(temperature for temperature, _ in samples)]
    best = max(candidates, key=lambda limit: accuracy(limit, samples))
    model = Path(os.environ["MODEL_URL"], "limit.txt")
    model.parent.mkdir(exist_ok=True)
    model.write_text(f"{best:8.2f}\n")  # always the same size: a deployment does not truncate the old file
    report("train", [described(str(model))])


def evaluate() -> None:
    samples = read_samples(os.environ["TEST_DATASET_URL"])
    scores = [(path, accuracy(read_limit(path), samples)) for path in os.environ["MODEL_URLS"].split(";")]
    report("eval", [described(path) | {"metrics": {"accuracy": [score]}} for path, score in scores])


def infer() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    limit = read_limit(os.environ["MODEL_URL"])
    while True:
        temperature = random.uniform(40, 100)  # read your sensor here
        print(f"limit {limit:g}: {temperature:.0f} is {'too hot' if temperature > limit else 'fine'}", flush=True)
        time.sleep(10)


if __name__ == "__main__":
    {"train": train, "eval": evaluate, "infer": infer}[sys.argv[1]]()
