"""A manager in the main thread shortens the switch interval while another thread computes."""

import subprocess
import sys
import sysconfig
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest

from pysedna.controller.manager.switch_interval import SwitchInterval

DEFAULT, SHORT = 0.005, pytest.approx(0.00005)


@pytest.fixture(autouse=True)
def default_interval(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr("threading.main_thread", Mock(return_value=threading.current_thread()))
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


@pytest.mark.parametrize("already_short", [False, True])
def test_an_interval_that_the_program_has_chosen_stays(already_short: bool) -> None:
    with SwitchInterval(lambda: 1.0, lambda: 0.0) as interval:
        if already_short:
            interval.adjust(0.0)
        sys.setswitchinterval(0.004)
        interval.adjust(10.0)
    assert sys.getswitchinterval() == pytest.approx(0.004)


def test_nothing_changes_outside_the_main_thread() -> None:
    with ThreadPoolExecutor(1) as pool:
        pool.submit(SwitchInterval(lambda: 1.0).adjust, 0.0).result()
    assert sys.getswitchinterval() == DEFAULT


PROGRAM = """
import sys, threading
from pysedna.controller import Manager
from pysedna.testing import FakeClient

def compute_until_the_interval_is_short(key, context):
    while sys.getswitchinterval() >= 0.005:
        pass
    stop.set()

secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a", "namespace": "default"}}
manager, stop = Manager(FakeClient(secret), name="test", http=None), threading.Event()
manager.controller("secrets", ("v1", "Secret"), compute_until_the_interval_is_short)
manager.run(stop)
print(sys.getswitchinterval())
"""


@pytest.mark.skipif(bool(sysconfig.get_config_var("Py_GIL_DISABLED")), reason="there is no GIL to wait for")
def test_a_manager_notices_a_reconcile_that_computes_and_restores_the_interval() -> None:
    assert subprocess.check_output([sys.executable, "-c", PROGRAM], text=True, timeout=50) == "0.005\n"
