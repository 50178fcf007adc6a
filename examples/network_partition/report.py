"""The text that the demo prints: a line for each event while the experiment runs, and the comparison at the end.

The charts are drawn by the code that draws them for `pysedna simulate`.
"""

from examples.network_partition.comparison import Comparison
from examples.network_partition.log import Entry
from leaderelection.sim.text import chart, legend

_MESSAGES = {
    "started": "{who} starts to lead",
    "renewed": "{who} renews the Lease",
    "saw": "{who} sees that {detail} is the leader",
    "cut off": "--- the link between {detail} and the API server is cut ---",
    "attempt failed": "{who} cannot acquire or renew the Lease ({detail})",
    "stopped": "{who} stops leading",
    "failed": "{who} has failed: {detail}",
}
_EXPLANATION = """\
A real candidate adds random jitter to its retry period, so the time of the takeover varies.
The allowed ranges also include any time for which a busy machine has paused the processes.
"""


class Progress:
    """Prints the entries of the log that matter to a reader, with the seconds since the Lease was first acquired."""

    def __init__(self) -> None:
        self._start: float | None = None

    def __call__(self, entry: Entry) -> None:
        if self._start is None and entry.what == "stored" and entry.detail:
            self._start = entry.time
        if entry.what in _MESSAGES and (entry.what, entry.detail) != ("saw", entry.who):
            seconds = 0.0 if self._start is None else entry.time - self._start
            print(f"{seconds:5.1f} s  {_MESSAGES[entry.what].format(**entry._asdict())}", flush=True)


def report(comparison: Comparison) -> str:
    """Return the two charts, a table of the times, and the result of each check."""
    lines = [
        "Predicted by the simulator:",
        chart(comparison.predicted),
        "",
        "Measured:",
        chart(comparison.measured),
        "",
        legend(comparison.predicted, comparison.measured),
        "",
        "Seconds after the last renewal   predicted   measured   allowed",
    ]
    for timing in comparison.stop, comparison.takeover:
        allowed = "{:.1f} to {:.1f}".format(*timing.allowed)
        lines.append(f"{timing.event:30}{timing.predicted:12.1f}{timing.measured:11.1f}   {allowed}")
    lines += ["", _EXPLANATION]
    lines += [f"{'ok' if passed else 'FAILED':8}{rule}" for rule, passed in comparison.checks().items()]
    return "\n".join(lines)
