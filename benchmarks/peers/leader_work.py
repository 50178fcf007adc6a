"""What the leader does in both libraries. See ../two_leaders.py."""

import threading
import time


def work(stop: threading.Event) -> None:
    """Print the time ten times per second until `stop` is set. All processes share the monotonic clock."""
    while not stop.is_set():
        print("working", time.monotonic(), flush=True)
        stop.wait(0.1)
    print("stopped", time.monotonic(), flush=True)
