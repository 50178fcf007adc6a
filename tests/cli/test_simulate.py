"""`pysedna simulate`."""

import json
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from pysedna.cli import cli
from tests.support.command_line import CliRunner


def run(*arguments: str) -> tuple[int, str]:
    result = CliRunner().invoke(cli, ["simulate", *arguments])
    return result.exit_code, result.output


@pytest.mark.parametrize(
    ("arguments", "code", "summary"),
    [
        ("", 0, "c1 stops at 16, c2 takes over at 22: no leader for 6 s"),
        ("safe", 0, "c1 stops at 16, c2 takes over at 22: no leader for 6 s"),
        ("unsafe", 3, "more than one leader for 4 s, 4 actions by an old leader"),
        ("unsafe --heal c1@23", 3, "c1 stops at 23: more than one leader for 1 s"),
        ("safe --heal c1@50 --cut c1@10", 0, "c1 stops at 20, c2 takes over at 26"),
        ("unsafe --heal c1@50 --renew 40", 3, "c2 takes over at 22, c1 stops at 46"),
        ("unsafe --renew 10", 0, "no leader for 6 s"),
        ("--lease 30 --renew 35", 3, "more than one leader for 5 s"),
        ("--lease 60 --renew 40 --retry 5", 0, "c2 takes over"),
        ("pause --lease 60", 3, "c2 takes over"),
        ("--renew 34 --candidates 3 --cut c1@6 --heal c1@40 --cut c2@24", 3, "more than one leader for 36 s in total"),
        ("pause", 3, "more than one leader for 18 s, 1 action by an old leader"),
        ("drift", 3, "c2 takes over at 14, c1 stops at 16: more than one leader for 2 s"),
        ("--pause c1@7", 3, "c2 takes over at 22: more than one leader for at least 18 s."),
        ("--pause c1@7-12", 0, "The leader does not change: never more than one leader"),
        ("--rate c2=3/2 --cut c1@6 --candidates 3", 0, "c1 stops at 16, c2 takes over at 16"),
    ],
)
def test_the_exit_code_tells_whether_leaders_overlapped(arguments: str, code: int, summary: str) -> None:
    result, output = run(*arguments.split())
    assert result == code
    assert summary in output


def test_a_retry_period_above_the_deadline_is_called_unsafe_and_the_run_is_still_shown() -> None:
    code, output = run("--renew", "5", "--retry", "10")
    assert code == 0
    assert "Unsafe: a healthy leader keeps stopping, because the retry period is not below" in output
    assert "\nc1  ###" in output


def test_json_has_the_counters_and_the_log() -> None:
    result = json.loads(run("unsafe", "--json")[1])
    assert (result["overlap"], result["holder"]) == (4, "c2")
    assert result["log"][0] == {"who": "c1", "when": 0, "what": "leads", "why": "the lease was free"}


@pytest.mark.parametrize(
    ("arguments", "counters"),
    [
        ("unsafe", []),
        ("--cut c1@6 --cut c2@6", ["vacant"]),
        ("--pause c1@7", ["overlap", "double_acts"]),
        ("--renew 5 --retry 10", ["transitions", "vacant", "overlap", "double_acts", "conflicts", "stale_acts"]),
    ],
)
def test_json_names_the_counters_that_the_end_of_the_run_cuts_off(arguments: str, counters: list[str]) -> None:
    assert json.loads(run(*arguments.split(), "--json")[1])["at_least"] == counters


@pytest.mark.parametrize("pause", ["c2@36-45", "c2@36"])
def test_a_pause_that_never_ends_is_no_safer_than_a_long_one(pause: str) -> None:
    assert "\nUnsafe" in run("--pause", pause)[1]


def test_the_drawings_are_written_to_files(tmp_path: Path) -> None:
    svg, html = tmp_path / "run.svg", tmp_path / "run.html"
    assert run("--svg", str(svg), "--html", str(html)) == run()
    assert svg.read_text("utf-8").startswith("<svg")
    assert html.read_text("utf-8").startswith("<!doctype html>")


def test_open_shows_the_page_in_the_browser(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    opened: list[str] = []
    monkeypatch.setattr("webbrowser.open", lambda url: opened.append(url) is None)
    assert run("unsafe", "--open") == run("unsafe")
    page = Path(urlsplit(opened[0]).path)
    assert '"renew": 20' in page.read_text("utf-8")


def test_without_a_browser_open_says_where_the_page_is(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("webbrowser.open", lambda url: False)
    code, output = run("--open", "--html", str(tmp_path / "page.html"))
    assert code == 1
    assert f"no browser was found; the page is {tmp_path / 'page.html'}" in output


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--cut c1", "'--cut': expected NAME@SECOND, such as c1@6, got 'c1'"),
        (
            "--pause c1@20-7",
            "expected NAME@START or NAME@START-END with START below END, such as c1@7-20, got 'c1@20-7'",
        ),
        ("--rate c2=0", "with a rate from 1/10 to 10, such as c2=3/2, got 'c2=0'"),
        ("--rate c2=1/0", "got 'c2=1/0'"),
        ("--heal c9@3", "there is no candidate 'c9', only c1, c2"),
        ("--heal c1@6 --cut c1@6", "--heal c1@6: c1 is not cut off at that time"),
        ("--lease 0", "lease_duration must be an integer of at least 1, not 0"),
        ("--cut c1@99999", "the limit is 3600"),
        ("sage", "'sage'"),
    ],
)
def test_invalid_arguments_are_named(arguments: str, message: str) -> None:
    code, output = run(*arguments.split())
    assert code == 2
    assert message in output


@pytest.mark.parametrize("preset", ["safe", "unsafe"])
def test_the_pictures_in_the_documentation_are_current(tmp_path: Path, preset: str) -> None:
    picture = f"docs/images/leader-election-{preset}.svg"
    run(preset, "--svg", str(tmp_path / "now.svg"))
    current = (tmp_path / "now.svg").read_text("utf-8")
    assert (Path(__file__).parents[2] / picture).read_text("utf-8") == current, (
        f"pysedna simulate {preset} --svg {picture}"
    )
