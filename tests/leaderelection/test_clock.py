"""Elections use a clock that nobody can set, and that runs while the machine is suspended."""

import sys
import threading
import time
from contextlib import suppress
from types import SimpleNamespace

import pytest

from leaderelection import LeaderElector, Leadership, MemoryLock, NotLeading
from leaderelection.clock import BootClock


@pytest.mark.parametrize(
    ("platform", "clocks", "expected"),
    [
        ("linux", {"CLOCK_REALTIME": 0, "CLOCK_MONOTONIC": 1, "CLOCK_BOOTTIME": 7}, 7),
        ("darwin", {"CLOCK_REALTIME": 0, "CLOCK_MONOTONIC": 6}, 6),
        ("win32", {}, -1),
    ],
)
def test_each_system_reads_its_clock_that_includes_suspension(
    platform: str, clocks: dict[str, int], expected: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    system_time = SimpleNamespace(clock_gettime=float, monotonic=lambda: -1, **clocks)  # each clock shows its own ID
    monkeypatch.setattr("leaderelection.clock.time", system_time)
    monkeypatch.setattr("leaderelection.clock.sys", SimpleNamespace(platform=platform))
    assert BootClock().now() == expected


@pytest.mark.skipif(sys.platform != "linux", reason="needs CLOCK_BOOTTIME")
@pytest.mark.parametrize(("jumping", "still_leads"), [("CLOCK_BOOTTIME", False), ("CLOCK_REALTIME", True)])
def test_a_suspension_ends_a_term_and_setting_the_date_does_not(
    jumping: str, still_leads: bool, lock: MemoryLock, monkeypatch: pytest.MonkeyPatch
) -> None:
    read = time.clock_gettime
    offsets: dict[int, float] = {}
    monkeypatch.setattr(time, "clock_gettime", lambda clock: read(clock) + offsets.get(clock, 0))
    acted = threading.Event()

    def lead(leadership: Leadership) -> None:
        offsets[getattr(time, jumping)] = 3600
        with suppress(NotLeading):
            leadership.guard()
            acted.set()

    LeaderElector(lock, "a", on_started_leading=lead).run(threading.Event())
    assert acted.is_set() == still_leads
