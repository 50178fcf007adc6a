"""The commands raise the soft limit of open files."""

import subprocess
import sys

import pytest

PROGRAM = """
import atexit, resource, sys
from pysedna.cli import main

resource.setrlimit(resource.RLIMIT_NOFILE, (64, 512))
atexit.register(lambda: print(resource.getrlimit(resource.RLIMIT_NOFILE)))
sys.argv[1:] = ["--version"]
main()
"""


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no such limit")
def test_a_command_may_open_as_many_files_as_the_hard_limit_allows():
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=True)
    assert done.stdout.endswith("(512, 512)\n")
