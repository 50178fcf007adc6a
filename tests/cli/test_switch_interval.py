"""`pysedna run` shortens the switch interval while another thread computes."""

import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest

from pysedna.cli.switch_interval import SwitchInterval
from pysedna.testing import LocalCluster
from tests.support.waiting import TIMEOUT

DEFAULT, SHORT = 0.005, pytest.approx(0.00005)


@pytest.fixture(autouse=True)
def default_interval() -> Iterator[None]:
    before = sys.getswitchinterval()
    sys.setswitchinterval(DEFAULT)
    yield
    sys.setswitchinterval(before)


@pytest.mark.parametrize(
    ("waits", "expected"),
    [([0.005] * 12, SHORT), ([0.0003], DEFAULT), ([0.1, 0.1, 0.0003], DEFAULT), ([0.008] * 7 + [0.001], DEFAULT)],
    ids=["a thread computes", "idle", "garbage collections", "busy workers"],
)
def test_only_repeated_long_waits_shorten_the_interval(waits: list[float], expected: object) -> None:
    with SwitchInterval(Mock(side_effect=waits), lambda: 0.0) as interval:
        interval.adjust(0.0)
        assert sys.getswitchinterval() == expected
    assert sys.getswitchinterval() == DEFAULT


@pytest.mark.parametrize(("for_a_core", "expected"), [(0.0095, DEFAULT), (0.005, SHORT)], ids=["only", "also"])
def test_waiting_for_a_core_does_not_count(for_a_core: float, expected: object) -> None:
    with SwitchInterval(lambda: 0.01, Mock(side_effect=[7.0, 7.0 + 12 * for_a_core])) as interval:
        interval.adjust(0.0)
        assert sys.getswitchinterval() == expected


def test_the_default_returns_when_the_computation_has_ended() -> None:
    interval = SwitchInterval(Mock(side_effect=[0.005] * 24 + [0.0003]), lambda: 0.0)
    for now, expected in [(0.0, SHORT), (1.9, SHORT), (2.0, SHORT), (3.9, SHORT), (4.0, DEFAULT)]:
        interval.adjust(now)
        assert sys.getswitchinterval() == expected


def test_a_process_with_hundreds_of_threads_returns_to_the_default_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    interval = SwitchInterval(lambda: 0.005, lambda: 0.0)
    for now, threads, expected in [(0.0, 20, SHORT), (0.1, 500, DEFAULT), (9.0, 500, DEFAULT)]:
        monkeypatch.setattr("threading.active_count", lambda threads=threads: threads)
        interval.adjust(now)
        assert sys.getswitchinterval() == expected


@pytest.mark.parametrize("already_short", [False, True])
def test_an_interval_that_the_program_has_chosen_stays(already_short: bool) -> None:
    with SwitchInterval(lambda: 1.0, lambda: 0.0) as interval:
        if already_short:
            interval.adjust(0.0)
        sys.setswitchinterval(0.004)
        interval.adjust(10.0)
    assert sys.getswitchinterval() == pytest.approx(0.004)


OPERATOR = """
import os, signal, sys

def compute_until_the_interval_is_short(key, context):
    while sys.getswitchinterval() >= 0.005:
        pass
    print("the interval is short", flush=True)
    os.kill(os.getpid(), signal.SIGTERM)

def setup(manager):
    manager.controller("first", ("v1", "Namespace"), compute_until_the_interval_is_short, predicates=[is_default])

def is_default(event):
    return event.object.name == "default"
"""


@pytest.mark.skipif(bool(sysconfig.get_config_var("Py_GIL_DISABLED")), reason="there is no GIL to wait for")
def test_pysedna_run_notices_a_reconcile_that_computes(tmp_path: Path) -> None:
    (operator := tmp_path / "computing.py").write_text(OPERATOR)
    with LocalCluster() as cluster:
        options = ["--kubeconfig", str(cluster.kubeconfig), "--no-leader-elect", "--http", ""]
        command = [sys.executable, "-m", "pysedna", "run", *options, str(operator)]
        assert "the interval is short" in subprocess.check_output(command, text=True, timeout=TIMEOUT)
