"""Installs and builds what the contenders need, outside pysedna's own environment.

Everything is kept in ~/.cache/pysedna/benchmarks, under a name that depends on its sources, and so is made once. All
contenders in Python get the same interpreter: Python 3.15, from the PATH or from conda-forge.
"""

import asyncio
import hashlib
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from report import NotAvailableError

from pysedna.testing import Settings

ROOT = Path(__file__).resolve().parent.parent
PEERS = ROOT / "benchmarks" / "peers"
REQUIREMENTS = PEERS / "requirements.txt"
PYTHON = "3.15"
NO_WATCH_LIST = {"KUBE_FEATURE_WatchListClient": "false"}
"""The environment in which client-go lists in pages, as pysedna does by default."""

_DESCRIBE = """
import platform, sysconfig
optimized = "--enable-optimizations" in (sysconfig.get_config_var("CONFIG_ARGS") or "")
print("Python", platform.python_version(), "with PGO" if optimized else "without PGO")
"""


@dataclass(frozen=True, slots=True)
class Program:
    """An interpreter, the Go program or haproxy, or the reason why it is missing."""

    path: Path | None = None
    build: str = ""
    """Such as "Python 3.15.0 with PGO"."""
    problem: str = "skipped with --no-peers"

    def command(self, *arguments: str | Path) -> list[str | Path]:
        """Return the command that runs it. Raises NotAvailableError."""
        if self.path is None:
            raise NotAvailableError(self.problem)
        return [self.path, *arguments]


@dataclass(frozen=True, slots=True)
class Programs:
    """The programs of one run. By default there are no peers, and pysedna runs on this interpreter."""

    ours: Program = field(default_factory=lambda: _python(Path(sys.executable)))
    python_peers: Program = Program()
    go: Program = Program()
    haproxy: Program = field(default_factory=lambda: _find_haproxy())

    @classmethod
    def install(cls, *, python_peers: bool, go: bool) -> Programs:
        """Install what is not in the cache yet, which takes minutes the first time."""
        ours = _attempt(_install_pysedna)
        return cls(
            ours if ours.path else cls().ours,
            _attempt(_install_python_peers) if python_peers else Program(),
            _attempt(_build_go_peer) if go else Program(),
        )

    def operator(self, file: Path, namespace: str, *options: str) -> list[str | Path]:
        """Return the command that runs an operator in pysedna. The namespace "" stands for all namespaces."""
        run = ("-m", "pysedna", "run", "--no-leader-elect", "--log-level=warning")
        return self.ours.command(*run, *_scope(namespace), *options, file)

    def kopf_operator(self, file: Path, namespace: str) -> list[str | Path]:
        """Return the command that runs an operator in kopf. Raises NotAvailableError."""
        return self.python_peers.command("-m", "kopf", "run", "--standalone", "--quiet", *_scope(namespace), file)


def version(package: str) -> str:
    """Return the pinned version of a Python package or a Go module."""
    pins = REQUIREMENTS.read_text() + (PEERS / "go" / "go.mod").read_text()
    return str(re.findall(rf"(?:^|/){package}(?:==| v)(\S+)", pins, re.MULTILINE)[0])


def _scope(namespace: str) -> list[str]:
    return ["--namespace", namespace] if namespace else []


def _attempt(install: Callable[[], Program]) -> Program:
    try:
        return install()
    except NotAvailableError as error:
        print(f"not available: {error}", file=sys.stderr)
        return Program(problem=str(error))


def _install_pysedna() -> Program:
    constraints = ROOT / "constraints.txt"
    sources = [constraints.read_bytes(), (ROOT / "setup.cfg").read_bytes()]
    return _environment("pysedna", sources, f"--constraint={constraints}", f"--editable={ROOT}[models,webhook]")


def _install_python_peers() -> Program:
    return _environment("peers", [REQUIREMENTS.read_bytes()], "--no-deps", f"--requirement={REQUIREMENTS}")


def _environment(name: str, sources: list[bytes], *pip_arguments: str) -> Program:
    base = _interpreter()

    def make(folder: Path) -> None:
        _run(base, "-m", "venv", folder)
        _run(folder / "bin" / "python", "-m", "pip", "install", "--quiet", *pip_arguments)

    return _python(_cached(name, [bytes(base), *sources, *map(str.encode, pip_arguments)], make) / "bin" / "python")


def _interpreter() -> Path:
    found = shutil.which(f"python{PYTHON}")
    if found and subprocess.run([found, "-c", "import ensurepip"], capture_output=True).returncode == 0:
        return Path(found)
    return _cached("python", [PYTHON.encode()], lambda folder: asyncio.run(_install_python(folder))) / "bin" / "python"


async def _install_python(folder: Path) -> None:
    try:
        from rattler import VirtualPackage, install, solve

        specs = [f"python {PYTHON}.*", "python-gil"]
        records = await solve(["conda-forge"], specs, virtual_packages=VirtualPackage.detect())
        await install(records, folder, show_progress=False)
    except Exception as error:  # the exceptions of py-rattler have no common base
        print(error, file=sys.stderr)
        raise NotAvailableError(f"cannot install Python {PYTHON} from conda-forge") from error


def _build_go_peer() -> Program:
    if shutil.which("go") is None:
        raise NotAvailableError("Go is not installed")

    def make(folder: Path) -> None:
        _run("go", "build", "-C", PEERS / "go", "-trimpath", "-ldflags=-s -w", "-o", folder / "peer", ".")

    peer = _cached("go", [file.read_bytes() for file in sorted((PEERS / "go").glob("*.*"))], make) / "peer"
    return Program(peer, "Go " + _run("go", "version", peer).rpartition(" go")[2])


def _find_haproxy() -> Program:
    found = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin")
    if found is None:
        return Program(problem="haproxy is not installed")
    return Program(Path(found), "haproxy " + re.findall(r"version ([\d.]+)", _run(found, "-v"))[0])


def _cached(name: str, sources: list[bytes], make: Callable[[Path], None]) -> Path:
    digest = hashlib.sha256(b"".join(sources)).hexdigest()[:16]
    folder = Settings.from_environment().cache.parent / "benchmarks" / f"{name}-{digest}"
    if not (folder / "finished").exists():
        print(f"installing {folder}", file=sys.stderr)
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        make(folder)
        (folder / "finished").touch()
    return folder


def _python(path: Path) -> Program:
    return Program(path, _run(path, "-c", _DESCRIBE))


def _run(*command: str | Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        print(done.stderr, file=sys.stderr)  # may name a private mirror, so it stays out of the page
        raise NotAvailableError(f"`{Path(command[0]).name} {' '.join(map(str, command[1:3]))}` failed")
    return done.stdout.strip()
