"""Sends the test data to the edge worker: python ask.py ADDRESS TEST_DATA, such as 127.128.0.9 test.npz."""

import json
import sys
from urllib.request import urlopen

import numpy as np

with np.load(sys.argv[2]) as data:
    x, y = data["x"], data["y"]
right = 0
for part in np.array_split(np.arange(len(y)), 18):
    with urlopen(f"http://{sys.argv[1]}:8080", json.dumps({"data": x[part].tolist()}).encode()) as response:
        right += int((np.array(json.load(response)["result"]) == y[part]).sum())
print(f"{len(y)} answers: accuracy {right / len(y):.2f}")
