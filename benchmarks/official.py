"""The informer and the leader election of the official Python client, `kubernetes`, against those of pysedna."""

from __future__ import annotations

from functools import partial

import lists
import two_leaders
from pods import create_pods
from programs import PEERS, Program, version
from report import Figures, Goal, Table
from setting import Setting
from two_leaders import LEASE_DURATION, RENEW_DEADLINE, RETRY_PERIOD, TWO_LEADERS

from leaderelection import Config

OFFICIAL, OURS = "official client", "pysedna"
CPU, MEMORY = "list, CPU s", "list, peak MB"
SILENCE, QUICK_SILENCE = 60, 30  # seconds; both must be long enough for the successor to take over

ABOUT = """
This benchmark compares pysedna with the informer (`kubernetes.informer`) and the leader election
(`kubernetes.leaderelection`) of the official Python client.

*List:* an informer with the default settings of its library lists {count:,} running pods, each of which is about 7 KB
in JSON. The official informer decodes every field into the client's model classes, and keeps managedFields, which make
up almost half of the JSON. pysedna drops managedFields, compresses the rest of each pod, and decodes a field only when
the program reads it. So with pysedna, the CPU time for decoding is spent later, and only for the fields that are read.
The CPU time does not include the imports, but the peak memory does.

*Two leaders:* two candidates compete for one Lease, with a lease duration of {duration} s, a renew deadline of
{deadline} s and a retry period of {retry} s. Just after the leader has renewed the Lease, its connection to the API
server goes silent for {silence} s. During this silence, a proxy keeps the connection open but forwards nothing, like a
load balancer that hangs. Each leader keeps working until its elector tells it to stop.

The times in the table are measured from the start of the silence, and the measurement ends when the silence ends. So if
the table shows that the old leader works for {silence} s, the old leader did not stop at all. A run fails if a
candidate crashes, or if the second candidate (the successor) does not take over.

Both electors ran with their default request timeouts. The official `LeaseLock` sets no timeout, and the official
elector checks the renew deadline only between requests. So the old leader keeps working for as long as its request
hangs. In pysedna, a request of the elector times out after {timeout:g} s. In addition, a separate thread ends the
leadership at the renew deadline; this thread sends no requests, so a hanging request cannot block it.

To measure only this table again, run `make bench BENCH_ARGS=official`.
"""


def compare(setting: Setting) -> Table:
    """Let each library list the same pods, and lose its connection while it leads."""
    cluster, programs, count = setting.cluster, setting.programs, setting.size(5000)
    namespace, silence = cluster.new_namespace(), QUICK_SILENCE if setting.quick else SILENCE
    timing = Config(lease_duration=LEASE_DURATION, renew_deadline=RENEW_DEADLINE, retry_period=RETRY_PERIOD)
    about = ABOUT.format(
        count=count,
        duration=LEASE_DURATION,
        deadline=RENEW_DEADLINE,
        retry=RETRY_PERIOD,
        silence=silence,
        timeout=timing.attempt_timeout,
    )
    table = Table("The official Python client", about, goals=[Goal(OURS, TWO_LEADERS, 0)])
    table.builds = {
        OFFICIAL: f"kubernetes {version('kubernetes')}, {programs.python_peers.build}",
        OURS: programs.ours.build,
    }
    create_pods(cluster, namespace, count)

    def measure(program: Program, lister: str, candidate: str) -> Figures:
        listed = lists.measure(cluster, count, program, str(PEERS / lister), namespace)
        elected = two_leaders.measure(cluster, silence, program, candidate)
        return {CPU: listed[lists.CPU], MEMORY: listed[lists.MEMORY], **elected}

    rows = {
        OFFICIAL: partial(measure, programs.python_peers, "official_lister.py", "official_candidate.py"),
        OURS: partial(measure, programs.ours, "lister.py", "candidate.py"),
    }
    table.measure(rows, setting.rounds)
    return table
