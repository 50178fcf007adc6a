"""Formats findings as text for a terminal. Does no I/O."""

from __future__ import annotations

import re
import shlex
from collections import Counter
from collections.abc import Sequence
from textwrap import wrap

from informers.objects import unix_time
from pysedna.sedna.status.snapshot import Finding, Snapshot

LISTED = 10  # maximum number of jobs listed in one finding
# Characters that are unsafe to print. Control characters can move the cursor, and bidirectional marks can reorder text.
_UNSEEN = re.compile("[\x00-\x1f\x7f-\x9f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]")

# Matches a command at the end of a paragraph. The command is kept on one line, so that it can be copied.
_LAST_COMMAND = re.compile(r"(?<=: )(pysedna|kubectl|journalctl) .*$")


def describe(snapshot: Snapshot, findings: Sequence[Finding], now: float, width: int = 80) -> str:
    """Return a summary and the findings as text, wrapped at `width` characters. Commands are not wrapped."""
    return "\n\n".join([_headline(snapshot, findings), *(_finding(finding, now, width) for finding in findings)])


def _headline(snapshot: Snapshot, findings: Sequence[Finding]) -> str:
    jobs = snapshot.jobs
    states = Counter(job.state for job in jobs)
    tally = f"{_count(len(jobs), 'job')}: " + ", ".join(f"{number} {state}" for state, number in states.items())
    bad = len({job for finding in findings for job in finding.jobs})
    if bad:
        return f"{bad} of {_count(len(jobs), 'job')} {'needs' if bad == 1 else 'need'} attention."
    if not findings:
        return f"Nothing is wrong. {tally if jobs else 'There are no jobs'}."
    return f"{_count(len(findings), 'problem')}{f', but no job is affected. {tally}' if jobs else ''}."


def _finding(finding: Finding, now: float, width: int) -> str:
    age = f" ({duration(now - unix_time(finding.since, now))})" if finding.since else ""
    more = len(finding.jobs) - LISTED
    jobs = [" ".join(job.split("/", 1)) for job in finding.jobs[:LISTED]] + ([f"{more} more"] if more > 0 else [])
    paragraphs = [finding.message, f"Affects {', '.join(jobs)}" if jobs else "", finding.advice]
    lines = wrap(_sanitize(finding.title) + age, width)
    for paragraph in filter(None, paragraphs):
        whole = _LAST_COMMAND.sub(lambda found: found[0].replace(" ", "\xa0"), _sanitize(paragraph))
        lines += wrap(whole, width, initial_indent="  ", subsequent_indent="  ", break_on_hyphens=False)
    return "\n".join([*lines, f"  $ {shlex.join(map(_sanitize, finding.command))}"]).replace("\xa0", " ")


def duration(seconds: float) -> str:
    """Format a duration with a single unit, such as "5 min", in the same way as the status page."""
    whole = max(0, round(seconds))
    for limit, size, unit in ((60, 1, "s"), (3600, 60, "min"), (172800, 3600, "h")):
        if whole < limit:
            return f"{whole // size} {unit}"
    return f"{whole // 86400} days"


def _count(number: int, singular: str) -> str:
    return f"{number} {singular}{'' if number == 1 else 's'}"


def _sanitize(text: str) -> str:
    return _UNSEEN.sub("?", text)
