"""How the commands react to SIGTERM and Ctrl-C."""

import subprocess
import sys

import pytest

COMMAND = """
import signal
from pysedna.cli.common import stop_signal

with stop_signal() as wait:
    signal.raise_signal(signal.SIGTERM)
    wait()
    signal.raise_signal(signal.{second})
    print("shut down properly")
"""
MANAGER = """
import signal
from pysedna.controller.manager.signals import on_signals

with on_signals(lambda name: None):
    signal.raise_signal(signal.SIGTERM)
    signal.raise_signal(signal.{second})
    print("shut down properly")
"""
HANGUP = """
import signal
signal.signal(signal.SIGHUP, signal.{disposition})
from pysedna.cli.common import stop_signal

with stop_signal() as wait:
    signal.raise_signal(signal.SIGHUP)
    signal.raise_signal(signal.SIGTERM)
    wait()
    print("SIGTERM is pending:", signal.SIGTERM in signal.sigpending())
    signal.raise_signal(signal.SIGHUP)
"""


@pytest.mark.parametrize("program", [COMMAND, MANAGER])
@pytest.mark.parametrize(("second", "interrupted"), [("SIGTERM", False), ("SIGINT", True)])
def test_a_second_ctrl_c_interrupts_the_shutdown_but_a_second_sigterm_does_not(
    program: str, second: str, interrupted: bool
) -> None:
    command = [sys.executable, "-c", program.format(second=second)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ("KeyboardInterrupt" in done.stderr) is interrupted
    assert (done.stdout == "shut down properly\n") is not interrupted
    assert (done.returncode == 0) is not interrupted


@pytest.mark.parametrize(("disposition", "stops"), [("SIG_DFL", True), ("SIG_IGN", False)])
def test_a_closed_terminal_stops_a_command_unless_it_was_started_with_nohup(disposition: str, stops: bool) -> None:
    command = [sys.executable, "-c", HANGUP.format(disposition=disposition)]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert done.stdout == f"SIGTERM is pending: {stops}\n"
