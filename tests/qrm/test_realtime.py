"""The agent's memory is locked and its threads run first. Each test has a process of its own, as both are permanent."""

import json
import subprocess
import sys
from typing import Any

import pytest

PROGRAM = """
import json, os, sys, threading
from pathlib import Path
from qrm.realtime import enter_realtime, normal_priority

def policy_of_a_new_thread():
    found = []
    thread = threading.Thread(target=lambda: found.append(os.sched_getscheduler(0)))
    thread.start()
    thread.join()
    return {os.SCHED_OTHER: "normal", os.SCHED_RR: "real-time"}[found[0]]

if "unprivileged" in sys.argv:
    import resource
    resource.setrlimit(resource.RLIMIT_MEMLOCK, (0, 0))
    resource.setrlimit(resource.RLIMIT_RTPRIO, (0, 0))
    if os.getuid() == 0:
        os.setuid(65534)
problems = enter_realtime()
with normal_priority():
    inside = policy_of_a_new_thread()
locked = int(Path("/proc/self/status").read_text().partition("VmLck:")[2].split()[0])
print(json.dumps({"problems": problems, "locked": locked, "policies": [inside, policy_of_a_new_thread()]}))
"""


def run(*arguments: str) -> Any:
    return json.loads(
        subprocess.run([sys.executable, "-c", PROGRAM, *arguments], capture_output=True, check=True).stdout
    )


def test_memory_is_locked_and_threads_run_first_unless_they_are_excepted() -> None:
    result = run()
    if result["problems"]:
        pytest.skip(result["problems"])
    assert result["locked"] > 0
    assert result["policies"] == ["normal", "real-time"]


def test_without_privileges_the_process_continues_and_names_the_missing_ones() -> None:
    result = run("unprivileged")
    assert "CAP_SYS_RESOURCE" in result["problems"]
    assert "CAP_SYS_NICE" in result["problems"]
    assert (result["locked"], result["policies"]) == (0, ["normal", "normal"])


BUSY = """
import os, sys, threading, time
from qrm.realtime import RealtimeBudget, enter_realtime, normal_priority

if problems := enter_realtime():
    sys.exit(print(problems))
with normal_priority():
    server = threading.Thread(target=threading.Event().wait, daemon=True)
    server.start()
budget = RealtimeBudget(window=0.2)
budget.start()
while os.sched_getscheduler(0) == os.SCHED_RR:
    assert time.thread_time() < 10, "still real-time"
while os.sched_getscheduler(0) != os.SCHED_RR:
    time.sleep(0.01)
budget.stop()
assert os.sched_getscheduler(server.native_id) == os.SCHED_OTHER
"""


def test_a_busy_process_loses_its_real_time_priority_until_it_is_idle_again() -> None:
    result = subprocess.run([sys.executable, "-c", BUSY], capture_output=True, text=True, check=False)
    if result.stdout:
        pytest.skip(result.stdout)
    assert result.returncode == 0, result.stderr
    assert "no real-time priority while the agent uses more than half of a processor" in result.stderr
