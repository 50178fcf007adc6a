"""A manager whose informers replay the same backlog of pods again and again. See ../busy.py."""

import os
import threading
import time

from informers import ListWatch, ObjectList, ReflectorConfig, SharedInformer
from pysedna.controller import Manager

NAMESPACE, VERSION, COUNT = os.environ["NAMESPACE"], os.environ["VERSION"], int(os.environ["COUNT"])


class Backlog(ListWatch):
    """Starts from the time before the pods existed, so that each of them arrives as an event."""

    def __init__(self, pods):
        self.pods, self.compress, self.may_have_pings = pods, pods.compress, pods.may_have_pings

    def list(self, **_):
        return ObjectList([], VERSION)

    def watch(self, **options):
        return self.pods.watch(**options)


class Replay:
    def __init__(self, client):
        self.pods = client.resource("v1", "Pod").list_watch(namespace=NAMESPACE)

    def run(self, stop):
        if os.environ["COMPUTE"] == "True":
            threading.Thread(target=compute, daemon=True).start()
        while not stop.is_set():
            print(self.seconds(), flush=True)

    def seconds(self):
        """The time until a handler has seen every event."""
        seen, done = set(), threading.Event()

        def count(event):
            seen.add(event.object.key)
            if len(seen) == COUNT:
                done.set()

        informer = SharedInformer(Backlog(self.pods), reflector_config=ReflectorConfig(watch_list=False))
        informer.add_event_handler(on_event=count)
        began = time.monotonic()
        informer.start()
        done.wait()
        ended = time.monotonic()
        informer.stop()
        return ended - began


def compute():
    while True:
        sum(number * number for number in range(1000))


def setup(manager: Manager) -> None:
    manager.add(Replay(manager.client))
