"""The simulator's page in headless Chromium: it can be clicked and dragged, and agrees with the Python simulator."""

import json
import shlex
from fractions import Fraction
from itertools import product
from pathlib import Path

import pytest

from leaderelection.sim import SimConfig, Simulation
from leaderelection.sim.scenario import Fault, Scenario
from pysedna.cli import cli
from tests.leaderelection.sim.scenarios import scenarios
from tests.support.browser import Browser
from tests.support.command_line import CliRunner

CUT = Scenario(SimConfig(), (Fraction(1), Fraction(1)), (Fault("cut", "c1", 6, 32),))


def show(browser: Browser, path: Path, html: str, *, width: int = 1280) -> None:
    path.write_text(html, encoding="utf-8")
    browser.open(path.as_uri(), width=width)


def summaries(browser: Browser) -> list[str]:
    summaries: list[str] = browser.run("[...document.querySelectorAll('.summary')].map(line => line.textContent)")
    return summaries


def drag_handle(browser: Browser, label: str, to: int, *, timeline: int = 0) -> None:
    """Drag the handle of a fault to a time."""
    handle = f"document.querySelectorAll('[aria-label=\"{label}\"]')[{timeline}]"
    x, y, width, _ = browser.place(handle)
    value, end = browser.run(f"[Number({handle}.value), end]")
    at = [x + 12 + (width - 24) * time / end for time in (value, to)]
    browser.drag((at[0], y + 12), (sum(at) / 2, y + 12), (at[1], y + 12))


@pytest.mark.slow
def test_the_page_simulates_and_draws_like_python(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    cases = scenarios(200)
    for durations, replicas in product(product((2, 3, 4), repeat=3), (1, 2)):  # every order of the three durations
        cases.append(Scenario(SimConfig(*durations), (Fraction(1),) * replicas, ()))
    for case, rate in product(scenarios(15), (Fraction(13, 10), Fraction(3), Fraction(10))):  # renewals between ticks
        cases.append(Scenario(SimConfig(15, 5, 4), (rate, *case.rates[1:]), case.faults))
    results = browser.run(
        f"{json.dumps([case.settings() for case in cases])}.map(settings => simulate(settings, duration(settings)))"
        ".map(run => [run.log, summary(run), safety(run), svg(run)])"
    )
    for case, result in zip(cases, results, strict=True):
        run = case.run().timeline()
        assert result == [list(map(list, run.log)), run.summary(), run.safety(), run.svg()], case


@pytest.mark.slow
def test_the_page_describes_a_run_that_is_cut_short_like_python(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    cases = scenarios(200)
    results = browser.run(
        f"{json.dumps([case.settings() for case in cases])}.map(settings => simulate(settings, 25))"
        ".map(run => [summary(run), safety(run)])"
    )
    for case, result in zip(cases, results, strict=True):
        run = case._simulate(25).timeline()
        assert result == [run.summary(), run.safety()], case


def test_the_timelines_differ_only_in_the_renew_deadline(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    assert summaries(browser) == [
        "c1 stops at 16, c2 takes over at 22: no leader for 6 s, never more than one leader.",
        "c2 takes over at 22, c1 stops at 26: more than one leader for 4 s, 4 actions by an old leader.",
    ]


def test_two_cuts_that_touch_are_one_cut_on_the_page_and_on_the_command_line(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    one = summaries(browser)
    browser.run("location.hash = 'faults=cut:c1:6-20,cut:c1:20-32'; load()")
    assert (summaries(browser), browser.run("state.faults.length")) == (one, 2)
    command = "simulate --renew 20 --cut c1@6 --heal c1@20 --cut c1@20 --heal c1@32"
    assert one[1] in CliRunner().invoke(cli, command.split()).output


@pytest.mark.parametrize("count", [3, 4, 9])
def test_the_bars_of_many_leaders_lie_between_their_label_and_the_edge(
    browser: Browser, tmp_path: Path, count: int
) -> None:
    pauses = tuple(Fault("paused", f"c{number + 1}", 3 + 22 * number, None) for number in range(count - 1))
    show(browser, tmp_path / "page.html", Scenario(SimConfig(), (Fraction(1),) * count, pauses).html())
    bars, labels, height = browser.run("""{
        const drawing = document.querySelector('svg'), all = selector => [...drawing.querySelectorAll(selector)];
        const labels = all('text').filter(one => /leader/.test(one.textContent)).map(one => one.y.baseVal[0].value);
        [all('path.many').map(one => one.getBBox().y), labels, drawing.height.baseVal.value]
    }""")
    assert len({*bars}) >= count
    assert max(labels) + 4 <= min(bars) < max(bars) <= height - 4


def test_faults_can_be_dragged_in_both_timelines(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    drag_handle(browser, "c1 is cut off", 12, timeline=1)
    assert summaries(browser)[0].startswith("c1 stops at 22, c2 takes over at 28: no leader for 6 s")
    drag_handle(browser, "c1 is connected again", 14)
    assert summaries(browser) == ["The leader does not change: never more than one leader."] * 2
    drag_handle(browser, "c1 is cut off", 30)  # pushes the other handle
    assert browser.run("state.faults") == [{"kind": "cut", "name": "c1", "start": 30, "end": 32}]
    drag_handle(browser, "c1 is connected again", browser.run("end"))  # the end of the axis: never
    assert browser.run("state.faults[0].end") is None


def test_several_faults_can_be_added_changed_and_removed(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    browser.click("Add a fault")
    assert summaries(browser)[0].startswith("c1 stops at 16, c2 takes over at 22, c2 stops at 34, c1 takes over at 48")
    browser.click("Remove")
    browser.click("Remove")
    assert summaries(browser) == ["The leader does not change: never more than one leader."] * 2


def test_an_example_warns_of_pauses_in_spite_of_the_order_of_the_durations(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    browser.click("Pause")
    assert "more than one leader for 18 s, 1 action by an old leader" in summaries(browser)[0]
    assert browser.run("document.querySelector('.safety').textContent") == (
        "Unsafe although the renew deadline is below the lease duration: an old leader can go on for up to 28 s after "
        "each takeover, because a process pauses for 33 s."
    )


def test_the_page_works_with_the_keyboard(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    browser.run("document.querySelector('#durations input').focus()")
    browser.press("ArrowRight")
    assert browser.run("state.lease") == 16
    browser.run("document.querySelector('.start').focus()")
    browser.press("ArrowRight")
    assert browser.run("document.activeElement.ariaValueText") == "at 7 s"


def test_a_hidden_page_is_drawn_when_it_is_shown(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    drawings = "[...document.querySelectorAll('svg')].map(drawing => drawing.outerHTML)"
    before = browser.run(drawings)
    for hidden in ("true", "false"):
        browser.run(f"document.body.hidden = {hidden}; dispatchEvent(new Event('resize'))")
    assert browser.run(drawings) == before


def test_sliders_show_values_that_only_the_command_line_accepts(browser: Browser, tmp_path: Path) -> None:
    case = Scenario(SimConfig(300, 200, 20), (Fraction(1, 10), Fraction(10)), ())
    show(browser, tmp_path / "page.html", case.html())
    sliders = "[...document.querySelectorAll('#durations input, #clocks input')].map(slider => Number(slider.value))"
    assert browser.run(sliders) == [300, 20, 2, 10, 1000]


def test_play_moves_through_time_until_it_is_stopped(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    browser.run("end = 1e9")  # so that it still plays when Stop is clicked, however busy the machine is
    browser.click("Play")
    browser.run("new Promise(done => { (function wait() { now > 0 ? done() : requestAnimationFrame(wait); })(); })")
    browser.click("Stop")
    assert 0 < browser.run("now") <= browser.run("end")


@pytest.mark.parametrize("width", [320, 400, 1000])
def test_the_page_fits_its_window(browser: Browser, tmp_path: Path, width: int) -> None:
    show(browser, tmp_path / "page.html", CUT.html(), width=width)
    assert browser.run("document.documentElement.scrollWidth") <= width


@pytest.mark.parametrize("case", scenarios(5))
def test_the_page_shows_the_command_that_gives_the_same_run(browser: Browser, tmp_path: Path, case: Scenario) -> None:
    show(browser, tmp_path / "page.html", case.html())
    renew = case.config.renew_deadline
    command = browser.run(f"command(runs[state.deadlines.indexOf({renew})])")
    result = CliRunner().invoke(cli, shlex.split(command)[1:])
    assert case.run().timeline().summary() in result.output


@pytest.mark.slow
def test_the_page_of_a_recorded_run_shows_it_as_it_was(browser: Browser, tmp_path: Path) -> None:
    simulation = Simulation(SimConfig(renew_deadline=20), "<b>&", "node-2", fencing=True)
    simulation.tick(7)
    simulation.partition("<b>&")
    simulation.tick(33)
    run = simulation.timeline()
    show(browser, tmp_path / "page.html", run.html())
    assert summaries(browser) == [run.summary()]
    assert browser.run("document.querySelector('h2').textContent") == run.title
    assert "rejected act" in browser.run("document.querySelector('table').textContent")
    assert browser.run("document.querySelector('form').checkVisibility()") is False


def reload(browser: Browser) -> None:
    address = browser.run("location.href")
    browser.open("about:blank")
    browser.open(address)


def follow_link(browser: Browser, path: Path, fragment: str) -> None:
    path.write_text(CUT.html(), encoding="utf-8")
    browser.open(f"{path.as_uri()}#{fragment}")


def test_a_reload_keeps_the_settings(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    browser.click("Drift")
    browser.click("Add a fault")
    browser.run("document.querySelector('#durations input').focus()")
    browser.press("ArrowRight")
    drag_handle(browser, "c1 is cut off", 12)
    before = browser.run("state"), summaries(browser)
    reload(browser)
    assert (browser.run("state"), summaries(browser)) == before


def test_a_reload_of_an_unchanged_page_shows_the_rewritten_file(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", CUT.html())
    (tmp_path / "page.html").write_text(Scenario(SimConfig(30), CUT.rates, ()).html(), encoding="utf-8")
    reload(browser)
    assert browser.run("state.lease") == 30


def test_a_link_shows_its_scenario_also_in_a_page_that_is_open(browser: Browser, tmp_path: Path) -> None:
    follow_link(browser, tmp_path / "page.html", "lease=15&retry=10&renew=5,20&rates=1/1,3/2&faults=paused:c2:40")
    assert browser.run("simulated()") == {
        "lease": 15,
        "retry": 10,
        "deadlines": [5, 20],
        "rates": [[1, 1], [3, 2]],
        "faults": [{"kind": "paused", "name": "c2", "start": 40, "end": None}],
    }
    assert browser.run("document.querySelector('.unsafe.safety').textContent").startswith("Unsafe: a healthy leader")
    browser.run("new Promise(done => { addEventListener('hashchange', () => done()); location.hash = 'lease=30'; })")
    assert browser.run("[state.lease, state.retry]") == [30, 2]


def test_the_other_timeline_changes_no_verdict_and_no_final_figure(browser: Browser, tmp_path: Path) -> None:
    verdicts = set()
    for other, vacant in ((20, 24), (40, 34)):
        browser.open("about:blank")
        follow_link(browser, tmp_path / "page.html", f"renew=10,{other}&faults=cut:c1:6,paused:c2:5")
        assert f"no leader for at least {vacant} s" in summaries(browser)[0]
        verdicts.add(browser.run("document.querySelector('.safety').textContent"))
    assert len(verdicts) == 1


def test_a_pause_that_is_pushed_to_the_end_of_the_axis_still_ends(browser: Browser, tmp_path: Path) -> None:
    follow_link(browser, tmp_path / "page.html", "faults=paused:c2:10-12")
    browser.run(  # the handle is dragged, but not yet released
        "Object.assign(document.querySelector('.start'), {value: end}).dispatchEvent(new Event('input'))"
    )
    assert browser.run("document.querySelector('.safety').textContent").startswith("Safe with a margin of 3 s")


def test_a_fast_clock_does_not_stop_a_healthy_leader(browser: Browser, tmp_path: Path) -> None:
    follow_link(browser, tmp_path / "page.html", "retry=4&renew=5,20&rates=130/100,1/1&faults=")
    assert summaries(browser)[0] == "The leader does not change: never more than one leader."
    assert browser.run("document.querySelector('.safety').textContent").startswith("Safe")


@pytest.mark.parametrize(
    "fragment",
    [
        "lease=0",
        "lease=NaN",
        "lease=%E0%A4%A",
        "retry=",
        "retry=99999999999",
        pytest.param(f"lease={'9' * 400}", id="infinite"),
        "renew=10",
        "rates=",
        "rates=0/0",
        "rates=1/1000",
        pytest.param(f"rates={','.join(['1/1'] * 10)}", id="many replicas"),
        "faults=cut:c9:6",
        "faults=cut:c1:6-0",
        "faults=cut:c1:6-99999999",
        "faults=cut:<img src=x onerror=console.log(1)>:6",
        pytest.param(f"faults={','.join(['cut:c1:6'] * 101)}", id="many faults"),
    ],
)
def test_a_link_with_bad_settings_gives_a_working_page_and_says_so(
    browser: Browser, tmp_path: Path, fragment: str
) -> None:
    follow_link(browser, tmp_path / "page.html", fragment)
    assert "Parts of the address were ignored" in browser.run("document.body.innerText")
    assert all(summaries(browser))
    browser.click("Pause")
    assert "more than one leader for 18 s" in summaries(browser)[0]
    assert "ignored" not in browser.run("document.body.innerText")


GOOD_LINK = "lease=30&retry=3&renew=12,40&rates=4/5,3/2&faults=cut:c1:6-50,paused:c2:9-12"


@pytest.mark.parametrize(
    ("part", "typo", "instead"),
    [
        ("lease=30", "lease=3o", "lease=15"),
        ("lease=30", "leese=30", "lease=15"),
        ("lease=30", "lease=30000", "lease=15"),
        ("retry=3", "retry=0", "retry=2"),
        ("renew=12,", "renew=l2,", "renew=10,"),
        ("renew=12,40", "renew=12", "renew=12,20"),
        ("4/5", "4:5", "1/1"),
        ("3/2", "30/2", "1/1"),
        ("cut:c1:6-50,", "cut:c3:6-50,", ""),
        ("cut:c1:6-50,", "cut:c1:6-50000,", ""),
        (",paused:c2:9-12", ",pause:c2:9-12", ""),
    ],
)
def test_a_typo_costs_only_its_own_value_and_stays_in_the_address(
    browser: Browser, tmp_path: Path, part: str, typo: str, instead: str
) -> None:
    fragment = GOOD_LINK.replace(part, typo)
    follow_link(browser, tmp_path / "page.html", fragment)
    browser.run("dispatchEvent(new Event('resize'))")
    assert browser.run("location.hash") == f"#{fragment}"
    assert browser.run("toLink(state)") == f"#{GOOD_LINK.replace(part, instead)}"
    assert browser.run("document.querySelector('#notice').checkVisibility()")


def test_the_notice_names_the_typo_until_a_change_rewrites_the_address(browser: Browser, tmp_path: Path) -> None:
    follow_link(browser, tmp_path / "page.html", GOOD_LINK.replace("retry=3", "retry=x"))
    assert browser.run("document.querySelector('#notice').textContent") == (
        'Parts of the address were ignored. retry: expected whole seconds above 0, got "x".'
    )
    slide(browser, "Retry period", 3)
    assert browser.run("location.hash") == f"#{GOOD_LINK}"
    assert not browser.run("document.querySelector('#notice').checkVisibility()")


def test_a_valid_link_is_not_limited_by_the_settings_that_it_replaces(browser: Browser, tmp_path: Path) -> None:
    path, fragment = tmp_path / "page.html", "#lease=7000&retry=2&renew=10,20&rates=1/1&faults="
    path.write_text(Scenario(SimConfig(), (Fraction(1, 10),) * 2, CUT.faults).html(), encoding="utf-8")
    browser.open(path.as_uri() + fragment)
    assert browser.run("toLink(state)") == fragment


def test_with_one_replica_the_page_does_not_speak_of_an_overlap(browser: Browser, tmp_path: Path) -> None:
    show(browser, tmp_path / "page.html", Scenario(SimConfig(), (Fraction(1),), CUT.faults).html())
    text = browser.run("document.body.innerText")
    assert "overlap" not in text
    assert "more than one leader" not in text


@pytest.mark.parametrize("second", [Fault("cut", "c1", 24, None), Fault("cut", "c1", 12, 18)])
def test_a_second_fault_on_a_replica_covers_no_label(browser: Browser, tmp_path: Path, second: Fault) -> None:
    show(browser, tmp_path / "page.html", Scenario(CUT.config, CUT.rates, (*CUT.faults, second)).html())
    covered = browser.run(
        """[...document.querySelector('svg').querySelectorAll('text')]
        .filter(label => label.textContent === 'c1 cut off').map(label => {
          const {x, y, width, height} = label.getBoundingClientRect();
          return [0, 0.25, 0.5, 0.75, 1].some(share =>
            document.elementFromPoint(x + share * width, y + height / 2).tagName === 'INPUT');
        })"""
    )
    assert covered == [False, False]


@pytest.mark.parametrize("width", [320, 400, 1280])
def test_every_fault_has_a_name_that_no_handle_covers(browser: Browser, tmp_path: Path, width: int) -> None:
    faults = [Fault("cut", "c1", start, start + length) for start in range(0, 60, 9) for length in (2, 12, 20)]
    faults.append(Fault("paused", "c2", 78, None))
    show(browser, tmp_path / "page.html", Scenario(CUT.config, CUT.rates, tuple(faults)).html(), width=width)
    readable = browser.run(
        """(() => {
          const box = element => element.getBoundingClientRect(), drawing = document.querySelector('svg');
          const labels = [...drawing.querySelectorAll('text')].filter(label => /^c\\d ./.test(label.textContent));
          return labels.map(label => {
            label.scrollIntoView({block: 'center'});
            const {left, right, y, height} = box(label);
            const covered = [left, (left + right) / 2, right].some(x =>
              document.elementFromPoint(x, y + height / 2).tagName === 'INPUT');
            return !covered && box(drawing).left <= left && right <= box(drawing).right;
          });
        })()"""
    )
    assert readable == [True] * len(faults)


def slide(browser: Browser, label: str, *values: int) -> int:
    """Move the first slider with this label to each value, as far as its range allows, and return where it stops."""
    row = f"[...document.querySelectorAll('label')].find(row => row.firstChild.textContent === '{label}')"
    slider = f"{row}.querySelector('input')"
    for value in values:
        browser.run(f"Object.assign({slider}, {{value: {value}}}).dispatchEvent(new Event('input'))")
    return int(browser.run(f"{slider}.value"))


def test_a_removed_replica_comes_back_with_its_faults_and_its_clock(browser: Browser, tmp_path: Path) -> None:
    fragment = "lease=15&retry=2&renew=10,20&rates=1/1,3/2,4/5&faults=paused:c3:5-9,cut:c1:6-32,cut:c2:20"
    follow_link(browser, tmp_path / "page.html", fragment)
    before = summaries(browser)
    slide(browser, "Replicas", 2, 1)
    assert browser.run("location.hash").endswith("&rates=1/1&faults=cut:c1:6-32")
    assert browser.run("document.querySelectorAll('#faults > *, #clocks > *').length") == 2
    slide(browser, "Replicas", 2, 3)
    assert (browser.run("location.hash"), summaries(browser)) == (f"#{fragment}", before)


@pytest.mark.parametrize(
    ("label", "value"),
    [("Lease duration", 300), ("Renew deadline", 200), ("Retry period", 20), ("c1", 30), ("c2", 400)],
)
def test_a_slider_outside_its_normal_range_moves_both_ways_and_back(
    browser: Browser, tmp_path: Path, label: str, value: int
) -> None:
    follow_link(browser, tmp_path / "page.html", "lease=300&retry=20&renew=200,400&rates=3/10,4/1")
    assert slide(browser, label, value + 5) == value + 5
    assert slide(browser, label, value - 5) == value - 5
    slide(browser, label, 100 if label in ("c1", "c2") else 5)
    browser.click("Add a fault")
    assert slide(browser, label, value) == value


def test_a_slider_cannot_make_a_scenario_too_long_for_a_link(browser: Browser, tmp_path: Path) -> None:
    follow_link(browser, tmp_path / "page.html", "lease=5000")
    assert slide(browser, "Lease duration", 5001, 9000) == 5001
    assert "at most 7200 simulated seconds" in browser.run("document.body.innerText")
    reload(browser)
    assert browser.run("state.lease") == 5001
