"""A demo that is interrupted or killed leaves no process behind."""

import os
import pty
import re
import select
import signal
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from pysedna.sedna.demo.run import _interruptibly
from pysedna.testing.cluster.processes.shim.pidfd import pidfd_open
from tests.support.waiting import TIMEOUT, eventually

DEMO = [sys.executable, "-m", "pysedna", "demo"]


def managers(demo: subprocess.Popen[str]) -> list[int]:
    """Wait until both managers of the demo run, and return a descriptor for each process."""
    assert demo.stdout is not None
    namespace = next(line for line in demo.stdout if "namespace: " in line).split()[-1]

    def both() -> list[int]:
        listed = subprocess.run(["ps", "-ww", "-eo", "pid,args"], capture_output=True, text=True, check=True).stdout
        found = [line.split() for line in listed.splitlines() if namespace in line]
        pids = [int(words[0]) for words in found if words[2:5] == ["-m", "pysedna", "manager"]]
        return pids if len(pids) == 2 else []

    return [pidfd_open(pid) for pid in eventually(both)]


@pytest.mark.slow
@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, 130), (signal.SIGKILL, -9)])
def test_no_manager_outlives_the_demo(number: signal.Signals, code: int, tmp_path: Path) -> None:
    environment = {**os.environ, "TMPDIR": str(tmp_path)}  # a killed demo cannot remove its files
    with subprocess.Popen(DEMO, stdout=subprocess.PIPE, text=True, env=environment) as demo:
        try:
            descriptors = managers(demo)
            assert demo.stdout is not None
            assert any("deleting pod" in line for line in demo.stdout)
            demo.send_signal(number)
            demo.communicate()
        finally:
            demo.kill()  # after a timeout, leaving the block would otherwise wait forever for a demo that hangs
    assert demo.returncode == code
    for descriptor in descriptors:
        assert select.select([descriptor], [], [], 30)[0], "a manager goes on"
        os.close(descriptor)


def test_ctrl_c_ends_the_story_even_if_another_thread_receives_the_signal() -> None:
    given_up, was_told = threading.Event(), []

    def play() -> None:
        main = threading.main_thread().ident
        eventually(lambda: sys._current_frames()[main].f_code.co_qualname.endswith("_interruptibly.<locals>.wait"))
        signal.pthread_kill(threading.get_ident(), signal.SIGINT)
        was_told.append(given_up.wait(TIMEOUT))

    with pytest.raises(KeyboardInterrupt):
        _interruptibly(play, given_up.set)
    assert was_told == [True]


def read_terminal(descriptor: int) -> bytes:
    """Return the next output of a terminal, or b"" if the program in the terminal has ended."""
    try:
        return os.read(descriptor, 65536)
    except OSError:  # Linux reports EIO instead of the end of the file
        return b""


@pytest.mark.slow
def test_the_demo_redraws_its_picture_in_a_terminal() -> None:
    ours, theirs = pty.openpty()
    environment = {**os.environ, "TERM": "xterm-256color", "COLUMNS": "120"}
    with subprocess.Popen(DEMO, stdin=theirs, stdout=theirs, stderr=theirs, env=environment) as demo:
        os.close(theirs)
        seen = b""
        try:
            while b"faults-train-1" not in seen or b"Running" not in seen:
                more = read_terminal(ours)
                assert more, f"the demo ended early, after this output:\n{seen[-20_000:].decode(errors='replace')}"
                seen += more
            demo.send_signal(signal.SIGINT)
            while more := read_terminal(ours):
                seen += more
            demo.wait(TIMEOUT)
        finally:
            demo.kill()  # after a timeout, leaving the block would otherwise wait forever for a demo that hangs
            os.close(ours)
    assert re.search(rb"\x1b\[\d*A", seen), "the picture is drawn over"
    assert demo.returncode == 130
