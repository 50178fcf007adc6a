"""A candidate in pysedna: `candidate.py NAMESPACE LEASE IDENTITY DURATION DEADLINE RETRY`. See ../two_leaders.py."""

import sys
import threading

from leader_work import work

from informers import Client
from leaderelection import Config, LeaderElector, LeaseLock

namespace, name, identity, *seconds = sys.argv[1:]
duration, deadline, retry = map(int, seconds)
lock = LeaseLock(Client.from_kubeconfig(), f"{namespace}/{name}")
timing = Config(lease_duration=duration, renew_deadline=deadline, retry_period=retry)
elector = LeaderElector(lock, identity, timing, on_started_leading=lambda leadership: work(leadership.stop))
print("ready", flush=True)
elector.run(threading.Event())
input()  # only a crash may end the process
