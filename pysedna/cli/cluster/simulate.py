"""`pysedna simulate`: simulates a leader election with given durations and faults, and shows if leaders overlap."""

import json
import re
from collections.abc import Sequence
from fractions import Fraction
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from pysedna.cli.common import Failure

if TYPE_CHECKING:
    from leaderelection.sim import Simulation
    from leaderelection.sim.scenario import Scenario

_EXIT_OVERLAP = 3
_LONGEST = 3600
_FILE = click.Path(dir_okay=False, path_type=Path)


def _presets(lease: int = 15) -> dict[str, dict[str, Any]]:
    """Return the options of each preset.

    The fault in each preset lasts longer than the lease duration, so that another candidate takes over.
    """
    longer = 2 * max(0, lease - 15)
    partition = {"cut": [("c1", 6)], "heal": [("c1", 32 + longer)]}
    return {
        "safe": partition,
        "unsafe": {**partition, "renew": 20 + longer},
        "pause": {"pause": [("c1", 7, 40 + longer)]},
        "drift": {**partition, "rate": [("c2", Fraction(2))]},
    }


def _moment(text: str) -> tuple[str, int]:
    name, time = _match(r"(.+)@(\d+)", text, "NAME@SECOND, such as c1@6")
    return name, int(time)


def _pause(text: str) -> tuple[str, int, int | None]:
    expected = "NAME@START or NAME@START-END with START below END, such as c1@7-20"
    name, start, end = _match(r"(.+)@(\d+)(?:-(\d+))?", text, expected)
    if end and int(start) >= int(end):
        raise click.BadParameter(f"expected {expected}, got {text!r}")
    return name, int(start), int(end) if end else None


def _rate(text: str) -> tuple[str, Fraction]:
    expected = "NAME=RATE with a rate from 1/10 to 10, such as c2=3/2"
    name, rate = _match(r"(.+)=(\d+(?:\.\d+|/0*[1-9]\d*)?)", text, expected)
    if not Fraction(1, 10) <= Fraction(rate) <= 10:
        raise click.BadParameter(f"expected {expected}, got {text!r}")
    return name, Fraction(rate)


def _match(pattern: str, text: str, expected: str) -> Sequence[str]:
    match = re.fullmatch(pattern, text, re.ASCII)
    if match is None or len(text) > 100:
        raise click.BadParameter(f"expected {expected}, got {text!r}")
    return match.groups()


@click.command("simulate", short_help="Simulate a leader election and show who leads when.")
@click.argument("preset", type=click.Choice(list(_presets())), required=False)
@click.option("--lease", default=15, metavar="SECONDS", help="Lease duration.")
@click.option("--renew", default=10, metavar="SECONDS", help="Renew deadline. Safe only below the lease duration.")
@click.option("--retry", default=2, metavar="SECONDS", help="Retry period. Safe only below the renew deadline.")
@click.option("--candidates", default=2, type=click.IntRange(1, 9), help="Number of candidates: c1, c2 and so on.")
@click.option("--cut", type=_moment, multiple=True, metavar="c1@6", help="Cut a candidate off after this second.")
@click.option("--heal", type=_moment, multiple=True, metavar="c1@30", help="Connect it again at this second.")
@click.option("--pause", type=_pause, multiple=True, metavar="c1@7-20", help="Suspend a process for this time.")
@click.option("--rate", type=_rate, multiple=True, metavar="c2=3/2", help="How fast a clock runs.")
@click.option("--svg", type=_FILE, help="Also write a drawing for documents.")
@click.option("--html", type=_FILE, help="Also write a page on which everything can be changed.")
@click.option("--open", "browse", is_flag=True, help="Show this page in the browser.")
@click.option("--json", "as_json", is_flag=True, help="Print the counters and the log as JSON.")
def command(
    preset: str | None, svg: Path | None, html: Path | None, browse: bool, as_json: bool, **options: Any
) -> None:
    """Simulate a leader election and show who leads when.

    \b
    safe    --cut c1@6 --heal c1@32: c1 loses its connection and stops in time
    unsafe  the same with --renew 20, above the lease duration: c1 stops too late
    drift   the same with --rate c2=2: c2 takes over too early
    pause   --pause c1@7-40: c1 is suspended and cannot stop

    Options that you pass override the values of the preset. If you increase --lease, the preset's fault lasts longer
    too. The default preset is "safe", unless you pass --cut, --heal, --pause or --rate. Times are whole seconds. The
    exit code is 3 if two leaders overlapped.

    A --cut without --heal and a --pause without an end last forever. A figure that a longer run could increase says
    "at least", and --json lists such counters under "at_least".
    """
    import tempfile
    import webbrowser

    context = click.get_current_context()
    if preset or not any(options[fault] for fault in ("cut", "heal", "pause", "rate")):
        for name, value in _presets(options["lease"])[preset or "safe"].items():
            if context.get_parameter_source(name) is ParameterSource.DEFAULT:
                options[name] = value
    try:
        scenario = _scenario(**options)
    except ValueError as error:
        raise click.UsageError(str(error)) from error
    simulation = scenario.run()
    timeline = simulation.timeline()
    if browse and not html:
        html = Path(tempfile.mkdtemp(prefix="pysedna-")) / "leader-election.html"
    if html:
        html.write_text(scenario.html(), encoding="utf-8")
    if svg:
        svg.write_text(timeline.svg(), encoding="utf-8")
    click.echo(_json(simulation) if as_json else timeline.text(), nl=False)
    if browse and html and not webbrowser.open(html.absolute().as_uri()):
        raise Failure(f"no browser was found; the page is {html}")
    context.exit(_EXIT_OVERLAP if simulation.overlap else 0)


def _scenario(
    lease: int,
    renew: int,
    retry: int,
    candidates: int,
    cut: Sequence[tuple[str, int]],
    heal: Sequence[tuple[str, int]],
    pause: Sequence[tuple[str, int, int | None]],
    rate: Sequence[tuple[str, Fraction]],
) -> Scenario:
    from leaderelection.sim import SimConfig
    from leaderelection.sim.scenario import Fault, Scenario

    names = [f"c{number}" for number in range(1, candidates + 1)]
    for name, *_ in (*cut, *heal, *pause, *rate):
        if name not in names:
            raise ValueError(f"there is no candidate {name!r}, only {', '.join(names)}")
    for name, end in heal:
        if not any(candidate == name and start < end for candidate, start in cut):
            raise ValueError(f"--heal {name}@{end}: {name} is not cut off at that time")
    faults = [Fault("paused", name, start, end) for name, start, end in pause]
    for name, start in cut:
        ends = [time for healed, time in heal if healed == name and time > start]
        faults.append(Fault("cut", name, start, min(ends, default=None)))
    rates = dict(rate)
    scenario = Scenario(
        SimConfig(lease, renew, retry),
        tuple(rates.get(name, Fraction(1)) for name in names),
        tuple(faults),
    )
    if scenario.limit > _LONGEST:
        raise ValueError(
            f"this would take {scenario.limit} simulated seconds, but the limit is {_LONGEST}: use shorter durations"
        )
    return scenario


def _json(simulation: Simulation) -> str:
    counters = "now holder version transitions vacant overlap double_acts conflicts stale_acts"
    result = {name: getattr(simulation, name) for name in counters.split()}
    log = [entry._asdict() for entry in simulation.log]
    return json.dumps({**result, "at_least": _cut_off_counters(simulation), "log": log}, indent=2) + "\n"


def _cut_off_counters(simulation: Simulation) -> list[str]:
    """Return the counters that a longer run could increase, apart from the time and the version of the lease."""
    timeline = simulation.timeline()
    if not timeline.settled():
        return ["transitions", "vacant", "overlap", "double_acts", "conflicts", "stale_acts"]
    if timeline.final_leaders() == 0:
        return ["vacant"]
    return ["overlap", "double_acts"] if timeline.final_leaders() > 1 else []
