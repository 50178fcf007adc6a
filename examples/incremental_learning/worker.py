"""The three workers of a job that learns above which temperature a machine overheats: train, eval and infer.

A sample is a line with a temperature and 1 if the machine has overheated, else 0. A model is a file with the limit.
"""

import random
import signal
import sys
import time
from pathlib import Path

from sedna_worker import Reporter, settings

Samples = list[tuple[float, bool]]
reporter = Reporter("IncrementalLearningJob")


def read_samples(path: str) -> Samples:
    rows = [line.split() for line in Path(path).read_text().splitlines()]
    return [(float(temperature), label == "1") for temperature, label in rows]


def read_limit(path: str) -> float:
    return float(Path(path).read_text())


def accuracy(limit: float, samples: Samples) -> float:
    return sum((temperature > limit) == overheated for temperature, overheated in samples) / len(samples)


def train() -> None:
    samples = read_samples(settings.train_dataset_url)
    candidates = [read_limit(settings.base_model_url)]
    candidates += [temperature for temperature, _ in samples]
    best = max(candidates, key=lambda limit: accuracy(limit, samples))
    model = Path(settings.model_url, "limit.txt")
    model.parent.mkdir(exist_ok=True)
    model.write_text(f"{best:.2f}\n")
    reporter.completed("train", {"format": "txt", "url": model})


def evaluate() -> None:
    samples = read_samples(settings.test_dataset_url)
    models = []
    for path in settings.model_urls:
        metrics = {"accuracy": [accuracy(read_limit(path), samples)]}
        models.append({"format": "txt", "url": path, "metrics": metrics})
    reporter.completed("eval", *models)


def infer() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    limit = read_limit(settings.model_url)
    while True:
        temperature = random.uniform(40, 100)  # read your sensor here
        print(f"limit {limit:g}: {temperature:.0f} is {'too hot' if temperature > limit else 'fine'}", flush=True)
        time.sleep(10)


if __name__ == "__main__":
    {"train": train, "eval": evaluate, "infer": infer}[sys.argv[1]]()
    sys.exit(0 if reporter.close() else 1)  # if the result is lost, the container is restarted
