"""Load the evaluator (`evaluator.bpf.c`), a BPF program that makes the kernel kill low-priority processes first.

The evaluator needs a kernel hook. ByteDance's kernels call `bpf_oom_evaluate_task(task, oc)` for each process that
could be killed. A program that is attached to this hook compares that process with the victim chosen so far, and keeps
one of the two as the victim. The evaluator keeps the process whose container has the lower priority in the BPF map. If
the priorities are equal, it keeps the process that the kernel would choose. Pods with the highest priority, 300, are
therefore killed after all other pods. A process without a map entry counts as the node's highest priority, but as at
most 0 once its score reaches a tenth of the memory. Mainline Linux has no such hook, but a kernel module can add it.
"""

import ctypes
import errno
import logging
import mmap
import struct
from contextlib import suppress
from pathlib import Path

from qrm.bpf.libbpf import call
from qrm.bpf.links import pinned_links, unpin_links
from qrm.bpf.maps import HashMap
from qrm.bpf.objects import BpfObject, programs_using
from qrm.errors import BpfError

HOOK = "bpf_oom_evaluate_task"
MAP = "oom_priority"
"""The name of the map of priorities in an object file."""
CONSTANTS = struct.pack("Q", mmap.PAGESIZE)
"""The content of the evaluator's `.rodata` section, which holds the constant `page_size`."""

_OBJECT = Path(__file__).with_name("evaluator.bpf.o")
_HIGHEST = "oom_highest"
_NAME = "oom_evaluator"
_NAME_LENGTH = 15  # the kernel truncates the names of programs
_BPF_MODIFY_RETURN = 26
_BTF = Path("/sys/kernel/btf")
_log = logging.getLogger(__name__)


class Evaluator(BpfObject):
    """The loaded evaluator, with its own map for the node's highest priority.

    The kernel keeps that map for as long as the program, so the map outlasts the agent without a pin.

    :param priorities: the map of priorities. Its highest entry counts until `set_highest` is called
    :param path: the compiled program; for tests
    """

    def __init__(self, priorities: HashMap, path: Path = _OBJECT) -> None:
        self._highest = HashMap.create(name=_HIGHEST, max_entries=1)
        try:
            self.set_highest(max((priority for _, priority in priorities.items()), default=0))
            super().__init__(path, maps={MAP: priorities, _HIGHEST: self._highest}, constants=CONSTANTS)
        except BaseException:
            self._highest.close()
            raise
        self._undo.callback(self._highest.close)

    def set_highest(self, priority: int) -> None:
        """Tell the program the highest priority of the running containers."""
        self._highest.update(0, priority)


def attach_evaluator(priorities: HashMap, links: str) -> BpfObject:
    """Load and attach the evaluator, the BPF program that chooses OOM victims by their priority in the map.

    The program stays attached until the returned object is closed and the program's link is unpinned.

    :param links: the folder in which the link is pinned. The evaluator replaces the programs that are pinned there
    :raises BpfError: the kernel lacks the hook `bpf_oom_evaluate_task` or rejects the program. The error is also raised
        if another BPF program already uses the map, but only a process with CAP_SYS_ADMIN can detect that case.
    """
    replaced = {name[:_NAME_LENGTH] for name in pinned_links(links)}
    if others := [name for name in users(priorities) if name not in replaced]:
        raise BpfError(errno.EBUSY, f"attach to {HOOK}: the program {others[0]!r} uses the map already")
    return _attach(load_evaluator(priorities), links)


def attach_policy(path: Path, priorities: HashMap, links: str) -> BpfObject:
    """Attach a custom OOM policy, which consists of the programs in a user's BPF object file.

    :param links: see `attach_evaluator`
    :raises BpfError: the file is invalid or does not define the map `oom_priority`, or the kernel rejects a program
    """
    return _attach(BpfObject(path, maps={MAP: priorities}), links)


def _attach(programs: BpfObject, links: str) -> BpfObject:
    programs.attach()
    try:
        programs.pin_links(links)
    except BpfError as error:
        _log.warning("the kernel follows the BPF map only while this process runs: %s", error)
        with suppress(BpfError):
            unpin_links(links)  # the earlier programs must not decide beside the new ones
    return programs


def load_evaluator(priorities: HashMap) -> Evaluator:
    """Load our BPF program that chooses OOM victims, without attaching it.

    :raises BpfError: the kernel lacks the hook `bpf_oom_evaluate_task` or rejects the program. The error is also raised
        if a kernel module provides the hook and this process lacks CAP_SYS_ADMIN.
    """
    _check_hook()  # without the hook, loading would fail too, but with an error message that does not name the cause
    return Evaluator(priorities)


def users(priorities: HashMap) -> list[str]:
    """Return the names of the BPF programs that use the map, except for our own program in `evaluator.bpf.c`.

    The list is empty if this process is not allowed to list programs.
    """
    try:
        return [name for name in programs_using(priorities.id) if name != _NAME]
    except BpfError as error:
        if error.errno != errno.EPERM:  # listing programs needs CAP_SYS_ADMIN, but attaching a program does not
            raise
        return []


def _check_hook() -> None:
    try:
        call("libbpf_find_vmlinux_btf_id", HOOK.encode(), _BPF_MODIFY_RETURN, attempt=f"find {HOOK}")
    except BpfError as error:
        if error.errno != errno.ENOENT:
            raise
        if (module := _module_with_hook()) is None:
            raise BpfError(errno.EOPNOTSUPP, f"this kernel has no {HOOK}") from None
        # A kernel module provides the hook. To load a program for this hook, libbpf must look up the ID of the module's
        # type information (BTF), which needs CAP_SYS_ADMIN. Try such a lookup now, to fail with a clear error message.
        attempt, remedies = f"use {HOOK} of the module {module}", {errno.EPERM: "this needs CAP_SYS_ADMIN"}
        call("bpf_btf_get_next_id", 0, ctypes.byref(ctypes.c_uint32()), attempt=attempt, remedies=remedies)


def _module_with_hook() -> str | None:
    for path in _BTF.glob("*"):
        with suppress(OSError):  # the module has just been unloaded
            if path.name != "vmlinux" and f"\0{HOOK}\0".encode() in path.read_bytes():
                return path.name
    return None
