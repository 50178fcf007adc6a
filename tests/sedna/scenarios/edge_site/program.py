"""The processes of a scenario."""

import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest


def sedna_program(variable: str) -> str:
    """The program of Sedna that an environment variable names. Skips the test if it is not set."""
    if not (name := os.environ.get(variable)):
        pytest.skip(f"{variable} is not set")
    path = shutil.which(name)
    assert path is not None, f"{variable}: expected a program, got {name!r}"
    return str(Path(path).absolute())


def confine(program: str, root: Path) -> list[str]:
    """Copy a program and its libraries into `root`. Returns the command that runs it with no other files in sight."""
    libraries = subprocess.run(["ldd", program], capture_output=True, text=True, check=False).stdout
    for library in re.findall(r"/(\S+) \(0x", libraries):
        (root / library).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(f"/{library}", root / library)
    shutil.copy(program, root / "program")
    return ["unshare", f"--root={root}", "/program"]


class Program:
    """A process that works in the folder of its log, and must not end by itself."""

    def __init__(self, command: Sequence[str], log: Path, environment: Mapping[str, str]) -> None:
        self._log = log
        environment = {"TMPDIR": str(log.parent), **environment, "HOME": str(log.parent)}
        with log.open("ab") as output:
            self._process = subprocess.Popen(command, cwd=log.parent, env=environment, stdout=output, stderr=output)

    def check(self) -> None:
        code = self._process.poll()
        assert code is None, f"{self._log.stem} has crashed with exit code {code}:\n{self._log.read_text()[-3000:]}"

    def kill(self) -> None:
        """End it without warning. Fails if it has crashed before."""
        self.check()
        self._process.kill()
        self._process.wait()
