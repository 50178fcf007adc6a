"""Formats findings and rollouts as text for a terminal. Does no I/O."""

import re
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from textwrap import wrap

from informers.objects import unix_time
from pysedna.printable import counted, printable
from pysedna.sedna.status.diagnose import notes
from pysedna.sedna.status.rollouts import names_of
from pysedna.sedna.status.snapshot import Finding, Job, Rollout, Snapshot

LISTED = 10  # maximum number of jobs listed in one finding, and of complete rollouts
BAR = 40  # the width of a progress bar, in characters

# Matches a command at the end of a paragraph. The command is kept on one line, so that it can be copied.
_LAST_COMMAND = re.compile(r"(?<=: )(pysedna|kubectl|journalctl) .*$")


def describe(snapshot: Snapshot, findings: Sequence[Finding], now: float, width: int = 80) -> str:
    """Return a summary, the findings, the notes and the rollouts, wrapped at `width`. Commands are not wrapped."""
    rollouts = {rollout.id: rollout for rollout in snapshot.rollouts}
    jobs = {job.id: _job(job, now) for job in snapshot.jobs}
    problems = [_finding(each, rollouts.pop(each.id, None), jobs, now, width) for each in (*findings, *notes(snapshot))]
    return "\n\n".join([_headline(snapshot, findings), *problems, *_rollouts([*rollouts.values()], now, width)])


def _headline(snapshot: Snapshot, findings: Sequence[Finding]) -> str:
    jobs = snapshot.jobs
    states = Counter(job.state for job in jobs)
    tally = f"{counted(len(jobs), 'job')}: " + ", ".join(f"{number} {state}" for state, number in states.items())
    bad = len({job for finding in findings for job in finding.jobs})
    if bad:
        return f"{bad} of {counted(len(jobs), 'job')} {'needs' if bad == 1 else 'need'} attention."
    if not findings:
        verdict = "No job needs attention" if states["failed"] else "Nothing is wrong"
        return f"{verdict}. {tally if jobs else 'There are no jobs'}."
    return f"{counted(len(findings), 'problem')}{f', but no job is affected. {tally}' if jobs else ''}."


def _job(job: Job, now: float) -> str:
    state = f" ({job.reason} for {duration(now - unix_time(job.since, now))})" if job.reason else ""
    return f"{job.kind} {job.namespace}/{job.name}{state}"


def _finding(finding: Finding, rollout: Rollout | None, names: Mapping[str, str], now: float, width: int) -> str:
    age = f" ({duration(now - unix_time(finding.since, now))})" if finding.since else ""
    more = len(finding.jobs) - LISTED
    jobs = [names.get(job, job) for job in finding.jobs[:LISTED]] + ([f"{more} more"] if more > 0 else [])
    paragraphs = [finding.message, f"Affects {', '.join(jobs)}" if jobs and not rollout else "", finding.advice]
    lines = wrap(printable(finding.title) + age, width) + ([] if rollout is None else _progress(rollout, width))
    for paragraph in filter(None, paragraphs):
        whole = _LAST_COMMAND.sub(lambda found: found[0].replace(" ", "\xa0"), printable(paragraph))
        lines += _indented(whole, width)
    lines.append(_command(finding.command))
    for remedy in finding.remedies:
        lines += [f"  {printable(remedy.purpose)}:", _command(remedy.command)]
    return "\n".join(lines).replace("\xa0", " ")


def _rollouts(rollouts: Sequence[Rollout], now: float, width: int) -> Iterator[str]:
    """Yield an entry for each running rollout, and then one paragraph with a line for each complete rollout."""
    complete = []
    for rollout in rollouts:
        name = printable(f"Model {rollout.model} in {rollout.namespace}")
        if rollout.phase == "Complete":
            complete.append(wrap(f"{name}: {_tally(rollout)}", width, subsequent_indent="  ", break_on_hyphens=False))
        else:
            title = f"The rollout of {name} is running ({duration(now - unix_time(rollout.since, now))})"
            yield "\n".join([*wrap(title, width), *_progress(rollout, width)])
    if complete:
        more = [f"and {counted(len(complete) - LISTED, 'more complete rollout')}"] if complete[LISTED:] else []
        yield "\n".join([*(line for lines in complete[:LISTED] for line in lines), *more])


def _progress(rollout: Rollout, width: int) -> list[str]:
    """Return the lines of a progress bar and its numbers. In the bar, even a single site takes a character."""
    replacing = len(rollout.replacing)
    numbers = {"#": rollout.updated, ">": replacing, "-": rollout.waiting}
    numbers["."] = rollout.sites - sum(numbers.values())
    cells = {sign: max(1, round(BAR * number / rollout.sites)) for sign, number in numbers.items() if number}
    cells[max(cells, key=cells.__getitem__)] += BAR - sum(cells.values())
    return [f"  [{''.join(sign * size for sign, size in cells.items())}]", *_indented(_tally(rollout), width)]


def _tally(rollout: Rollout) -> str:
    groups = (len(rollout.replacing), "being replaced"), (rollout.waiting, "waiting")
    parts = [f"{rollout.updated} of {counted(rollout.sites, 'site')} updated"]
    parts += [f"{number} {words}" for number, words in groups if number]
    parts += [f"{len(names)} {reason} ({names_of(names)})" for reason, names in rollout.left_out.items()]
    return printable(f"{', '.join(parts)}; {rollout.serving} serving")


def _indented(text: str, width: int) -> list[str]:
    return wrap(text, width, initial_indent="  ", subsequent_indent="  ", break_on_hyphens=False)


def _command(words: Sequence[str]) -> str:
    return f"  $ {shlex.join(map(printable, words))}"


def duration(seconds: float) -> str:
    """Format a duration with a single unit, such as "5 min", in the same way as the status page."""
    whole = max(0, round(seconds))
    for limit, size, unit in ((60, 1, "s"), (3600, 60, "min"), (172800, 3600, "h")):
        if whole < limit:
            return f"{whole // size} {unit}"
    return f"{whole // 86400} days"
