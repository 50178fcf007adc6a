"""`probe`: detects which features for OOM priorities work in this kernel and process, by trying each feature."""

import errno
import os
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, fields
from pathlib import Path

from qrm.bpf.evaluator import load_evaluator, users
from qrm.bpf.initializer import DEFAULT_PATH
from qrm.bpf.kills import KillObserver
from qrm.bpf.maps import HashMap
from qrm.errors import BpfError

_CAP_SYS_RESOURCE = 24


@dataclass(frozen=True, slots=True)
class Capability:
    """The result of probing one feature on this machine. An instance is truthy if the feature works."""

    what: str
    works: bool
    detail: str = ""
    """The reason why the feature does not work, or additional information if it works."""

    def __bool__(self) -> bool:
        return self.works

    def __str__(self) -> str:
        return f"{'yes' if self.works else 'no ':3}  {self.what}" + (f": {self.detail}" if self.detail else "")


@dataclass(frozen=True, slots=True)
class Capabilities:
    """What this kernel and this process can do. `str` returns a readable list."""

    maps: Capability
    """Whether this process can create BPF maps."""
    pins: Capability
    """Whether this process can open the pinned BPF map of priorities, or can pin a new map at the map's path."""
    evaluator: Capability
    """Whether the kernel can choose OOM victims by the priorities in the BPF map.

    This is the case if our BPF program can be loaded, or if another program already uses the pinned map.
    """
    kills: Capability
    """Whether this process can observe OOM kills."""
    lower_scores: Capability
    """Whether this process can set `oom_score_adj` below the value that a container was started with."""

    def __str__(self) -> str:
        return "\n".join(str(getattr(self, field.name)) for field in fields(self))


def probe(path: str = DEFAULT_PATH) -> Capabilities:
    """Find out what this kernel and this process can do. Takes a few tenths of a second, and leaves nothing behind.

    :param path: where the map of priorities is or will be pinned
    """
    return Capabilities(
        maps=_try("create BPF maps", _create),
        pins=_try(f"use a BPF map at {path}", lambda: _pin(path)),
        evaluator=_try("make the kernel follow the map", lambda: _evaluate(path)),
        kills=_try("observe kills", _observe),
        lower_scores=_try("lower oom_score_adj", _lower_scores),
    )


def _try(what: str, attempt: Callable[[], str]) -> Capability:
    try:
        return Capability(what, True, attempt())
    except BpfError as error:
        return Capability(what, False, str(error))


def _create() -> str:
    HashMap.create(name="probe", max_entries=1).close()
    return ""


def _pin(path: str) -> str:
    try:
        with HashMap.open_pinned(path):
            return "it exists"
    except BpfError as error:
        if error.errno != errno.ENOENT:
            raise
    folder = os.path.dirname(os.path.abspath(path))
    while not os.path.isdir(folder):  # missing folders will be created together with the map
        folder = os.path.dirname(folder)
    trial = os.path.join(folder, f"probe_{os.getpid()}_{threading.get_native_id()}")
    with HashMap.create(name="probe", max_entries=1) as created:
        created.pin(trial)
    os.unlink(trial)
    return ""


def _evaluate(path: str) -> str:
    with suppress(BpfError), HashMap.open_pinned(path) as pinned:
        if others := users(pinned):
            return f"the program {others[0]!r} uses it"
    with HashMap.create(name="probe", max_entries=1) as empty:
        load_evaluator(empty).close()
    return ""


def _observe() -> str:
    with KillObserver() as observer:
        return "; ".join(observer.problems)


def _lower_scores() -> str:
    status = Path("/proc/self/status").read_text()
    effective = int(status.partition("CapEff:")[2].split()[0], 16)
    if not effective >> _CAP_SYS_RESOURCE & 1:
        raise BpfError(errno.EACCES, "this needs CAP_SYS_RESOURCE; without it, the value can only be increased")
    return ""
