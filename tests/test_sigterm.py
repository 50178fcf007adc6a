"""As the first process of a container, a program of our images ends on SIGTERM while it is still importing."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.waiting import TIMEOUT

CONTAINER = ["unshare", "--user", "--map-root-user", "--pid", "--fork", "--kill-child"]
# Runs a module, whose import of another module never ends.
PROGRAM = """
import runpy, sys, threading

class Hanging:
    def find_spec(self, name, *_):
        if name == hanging:
            print("importing", flush=True)
            threading.Event().wait()

hanging, module = sys.argv.pop(1), sys.argv.pop(1)
sys.meta_path.insert(0, Hanging())
runpy.run_module(module, run_name="__main__")
"""


@pytest.mark.parametrize(
    "arguments",
    [
        pytest.param(["click", "pysedna", "run"], id="the command line"),
        pytest.param(["pysedna.sedna.downloader.program", "pysedna.sedna.downloader"], id="a download"),
    ],
)
def test_sigterm_ends_process_1_during_its_imports(arguments):
    if sys.platform != "linux" or subprocess.run([*CONTAINER, "true"], capture_output=True, check=False).returncode:
        pytest.skip("needs a PID namespace")
    with subprocess.Popen([*CONTAINER, sys.executable, "-c", PROGRAM, *arguments], stdout=subprocess.PIPE) as unshare:
        try:
            assert unshare.stdout.readline() == b"importing\n"
            os.kill(int(Path(f"/proc/{unshare.pid}/task/{unshare.pid}/children").read_text()), signal.SIGTERM)
            assert unshare.wait(TIMEOUT) == 128 + signal.SIGTERM
        finally:
            unshare.kill()
