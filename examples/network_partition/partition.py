"""The experiment: c1 becomes the leader, c2 waits, and then the link between c1 and the API server is cut.

This module only runs the processes. The module `comparison` decides whether they behaved correctly.
"""

import tempfile
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from examples.network_partition.election import Election
from examples.network_partition.log import Entry
from leaderelection import Config

LEADER, SUCCESSOR = "c1", "c2"
_RENEWALS_BEFORE_CUT = 3  # with the default durations, the link is cut after 6 s, as in `pysedna simulate`


def run_partition(config: Config, *, on_entry: Callable[[Entry], None]) -> list[Entry]:
    """Run the experiment, and return its log. No process is left when this function returns or raises.

    :param config: the durations of both candidates
    :param on_entry: called with each entry of the log as soon as it is written
    :raises PermissionError: this process is not allowed to create network namespaces
    :raises TimeoutError: a step did not happen. For example, the successor did not take over
    """
    with (
        tempfile.TemporaryDirectory(prefix="network-partition-") as folder,
        closing(Election(Path(folder), config, hosts=[LEADER, SUCCESSOR])) as election,
    ):
        election.reader.on_entry = on_entry
        election.log.note_stalls()
        try:
            _elect_leader(election)
            _cut_off_leader(election)
        finally:
            election.kill()
            entries = election.reader.entries()  # also after an error, so that `on_entry` sees why a process failed
    return entries


def _elect_leader(election: Election) -> None:
    election.start_server()
    election.reader.wait_for("serving")
    election.start_candidate(LEADER, host=LEADER)
    election.reader.wait_for("started", LEADER)
    election.start_candidate(SUCCESSOR, host=SUCCESSOR)
    election.reader.wait_for("saw", SUCCESSOR)


def _cut_off_leader(election: Election) -> None:
    reader = election.reader
    # If the cut lost the response to a renewal, the leader and the server would disagree about which renewal was the
    # last. To avoid this, cut the link right after the leader has received a response.
    renewals = sum(entry.what == "renewed" for entry in reader.entries())
    reader.wait_for("renewed", LEADER, count=max(renewals + 1, _RENEWALS_BEFORE_CUT))
    election.network.cut_off(LEADER)
    election.log("cut off", detail=LEADER)
    reader.wait_for("stopped", LEADER)
    reader.wait_for("renewed", SUCCESSOR, seen=len(reader.entries()))
