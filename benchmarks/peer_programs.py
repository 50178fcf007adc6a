"""Installs and builds the programs that pysedna is compared with.

They are kept in ~/.cache/pysedna/benchmarks, outside pysedna's own environment and dependencies. Each folder there is
named after the versions or sources it was made from, so it is made once and serves every checkout.
`python benchmarks/peer_programs.py` makes everything in advance.
"""

from __future__ import annotations

import configparser
import functools
import hashlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

from tables import NotAvailableError

from pysedna.testing.control_plane.settings import Settings

ROOT = Path(__file__).parent.parent
PEERS = Path(__file__).parent / "peers"
GO_MODULE = PEERS / "clientgo"
REQUIREMENTS = PEERS / "python" / "requirements.txt"
GO_PROGRAMS = ("informer", "server", "workqueue")


def cache() -> Path:
    """Where everything is kept."""
    return Settings.from_environment().cache.parent / "benchmarks"


def _once(make: Callable[..., Path]) -> Callable[..., Path]:
    """Remember what `make` returned or why it could not: every table asks again."""

    @functools.cache
    def outcome(*names: str) -> Path | NotAvailableError:
        try:
            return make(*names)
        except NotAvailableError as error:
            return error

    def made(*names: str) -> Path:
        found = outcome(*names)
        if isinstance(found, NotAvailableError):
            raise found
        return found

    return made


@_once
def go_program(name: str) -> Path:
    """Return the path of a program of peers/clientgo. Building it takes minutes the first time.

    :raises NotAvailableError: there is no Go, or a module cannot be downloaded
    """
    program = cache() / f"go-{_digest(*sorted(GO_MODULE.rglob('*.*')))}" / name
    if program.exists():
        return program
    go = shutil.which("go")
    if go is None:
        raise NotAvailableError("Go is not installed")
    program.parent.mkdir(parents=True, exist_ok=True)
    unfinished = program.with_suffix(f".{os.getpid()}")
    _run("cannot build the Go programs", [go, "build", "-trimpath", "-o", str(unfinished), f"./{name}"], GO_MODULE)
    unfinished.rename(program)
    return program


@_once
def python_with_peers() -> Path:
    """Return an interpreter that has the packages of peers/python/requirements.txt. The first time it installs them.

    :raises NotAvailableError: the packages cannot be installed
    """
    version = f"{sys.version_info.major}.{sys.version_info.minor}"
    folder = cache() / f"python-{version}-{_digest(REQUIREMENTS)}"
    return _environment(sys.executable, folder, "the Python clients", "--no-deps", f"--requirement={REQUIREMENTS}")


@_once
def python_for_pysedna(version: str) -> Path:
    """Return an interpreter of a version such as "3.14t" with the dependencies of pysedna, which it installs once.

    :raises NotAvailableError: that Python is not on the PATH, or the packages cannot be installed
    """
    base = shutil.which(f"python{version}")
    if base is None:
        raise NotAvailableError(f"python{version} is not on the PATH")
    setup, constraints = configparser.ConfigParser(interpolation=None), ROOT / "constraints.txt"
    setup.read(ROOT / "setup.cfg")
    packages = setup["options"]["install_requires"].strip().splitlines()
    folder = cache() / f"pysedna-{version}-{_digest(constraints)}"
    return _environment(base, folder, "the dependencies", f"--constraint={constraints}", *packages)


def _environment(base: str, folder: Path, what: str, *arguments: str) -> Path:
    python, finished = folder / "bin" / "python", folder / "finished"
    if not (finished.exists() and python.exists()):
        _run("cannot create a virtual environment", [base, "-m", "venv", "--clear", str(folder)])
        _run(f"cannot install {what}", [str(python), "-m", "pip", "install", "--quiet", "--retries=1", *arguments])
        finished.touch()
    return python


def versions() -> dict[str, str]:
    """The pinned versions of all peers, by name."""
    found = dict(re.findall(r"^([\w-]+)==(\S+)", REQUIREMENTS.read_text(), re.MULTILINE))
    client_go = re.search(r"k8s.io/client-go v(\S+)", (GO_MODULE / "go.mod").read_text())
    return found | ({"client-go": client_go[1]} if client_go else {})


def _digest(*files: Path) -> str:
    return hashlib.sha256(b"".join(file.read_bytes() for file in files)).hexdigest()[:16]


def _run(problem: str, command: list[str], folder: Path | None = None) -> None:
    ran = subprocess.run(command, cwd=folder, stdout=sys.stderr, stderr=subprocess.PIPE, text=True)
    if ran.returncode:
        last = (ran.stderr.strip().splitlines() or ["no message"])[-1]
        raise NotAvailableError(f"{problem}: {last.removeprefix('ERROR: ')}")


def prepare() -> None:
    """Make everything now, so that no measurement includes it. Print where it is, or why it is unavailable."""
    for name in GO_PROGRAMS:
        _try(partial(go_program, name))
    _try(python_with_peers)


def _try(make: Callable[[], Path]) -> None:
    try:
        print(make(), file=sys.stderr, flush=True)
    except NotAvailableError as error:
        print(f"not available: {error}", file=sys.stderr, flush=True)


if __name__ == "__main__":
    prepare()
