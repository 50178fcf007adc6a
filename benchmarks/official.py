"""The leader election of the official Python client, `kubernetes`, against that of pysedna."""

from functools import partial

import two_leaders
from programs import version
from report import Table
from setting import Setting
from two_leaders import LEASE_DURATION, RENEW_DEADLINE, RETRY_PERIOD

from leaderelection import Config

OFFICIAL, OURS = "official client", "pysedna"
SILENCE, QUICK_SILENCE = 60, 30  # seconds; both must be long enough for the successor to take over

ABOUT = """
Two candidates compete for one Lease, with a lease duration of {duration} s, a renew deadline of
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
"""


def compare(setting: Setting) -> Table:
    """Let each library lose its connection while it leads."""
    programs, silence = setting.programs, QUICK_SILENCE if setting.quick else SILENCE
    timing = Config(lease_duration=LEASE_DURATION, renew_deadline=RENEW_DEADLINE, retry_period=RETRY_PERIOD)
    about = ABOUT.format(
        duration=LEASE_DURATION,
        deadline=RENEW_DEADLINE,
        retry=RETRY_PERIOD,
        silence=silence,
        timeout=timing.attempt_timeout,
    )
    table = Table("A leader that is cut off", about)
    table.builds = {
        OFFICIAL: f"kubernetes {version('kubernetes')}, {programs.python_peers.build}",
        OURS: programs.ours.build,
    }
    measure = partial(two_leaders.measure, setting.cluster, silence)
    rows = {
        OFFICIAL: partial(measure, programs.python_peers, "official_candidate.py"),
        OURS: partial(measure, programs.ours, "candidate.py"),
    }
    table.measure(rows, setting.rounds)
    return table
