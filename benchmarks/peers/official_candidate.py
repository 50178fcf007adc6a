"""A candidate in the official client, with the same arguments as candidate.py. See ../two_leaders.py."""

import sys
import threading

from kubernetes import config
from kubernetes.leaderelection.electionconfig import Config
from kubernetes.leaderelection.leaderelection import LeaderElection
from kubernetes.leaderelection.resourcelock.leaselock import LeaseLock
from leader_work import work

namespace, name, identity, *seconds = sys.argv[1:]
duration, deadline, retry = map(int, seconds)
config.load_kube_config()
lock, stop = LeaseLock(name, namespace, identity), threading.Event()
elector = LeaderElection(Config(lock, duration, deadline, retry, lambda: work(stop), onstopped_leading=stop.set))
print("ready", flush=True)
elector.run()
input()  # only a crash may end the process
