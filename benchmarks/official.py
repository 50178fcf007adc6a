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
The official client has an informer, `kubernetes.informer`, and a leader election, `kubernetes.leaderelection`.

*List:* an informer with the defaults of its library lists {count:,} running pods of about 7 KB as JSON. The official
informer decodes every field into its models and keeps managedFields, which are almost half of the JSON. pysedna drops
managedFields, compresses the rest, and decodes a field when it is read, so it pays later for the fields that a program
reads. The CPU time starts after the imports; the peak memory includes them.

*Two leaders:* two candidates share a Lease, with a lease duration of {duration} s, a renew deadline of {deadline} s and
a retry period of {retry} s. Just after a renewal, the leader's connection goes silent for {silence} s: a proxy keeps it
open but forwards nothing, like a load balancer that hangs. Each leader works until its elector tells it to stop. The
times count from the start of the silence, and the measurement ends with the silence: an old leader that works for
{silence} s has not stopped at all. A run fails if a candidate crashes, or if the successor does not take over.

Both electors ran with their default request timeouts. The official `LeaseLock` sets no timeout, and its elector checks
the renew deadline only between requests, so the old leader works for as long as its request hangs. pysedna's timeout is
{timeout:g} s, and a thread that sends no requests ends the leadership at the renew deadline.

To repeat only this table, run `make bench BENCH_ARGS=official`.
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
