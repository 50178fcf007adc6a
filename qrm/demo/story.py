"""The first two parts of the demo, in which four small programs share 200 MiB and the memory runs out.

In the first part, Linux chooses the OOM victims without priorities. In the second part, it follows the priorities. The
module `pinned_map` has the third part, which shows the priorities in a BPF map.
"""

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from rich.console import Console
from rich.text import Text

from qrm.demo.pinned_map import show_pinned_map
from qrm.demo.sandbox import MIB, Sandbox, annotations_for
from qrm.demo.view import Row, View, live, plain
from qrm.errors import QrmError
from qrm.oom.score_adj import ScoreAdjuster

_LIMIT = 200
_SHOP, _SHOP_NEEDS = "web shop", 142
_MARGIN = 4
"""Extra MiB that the program "web shop" may allocate, because the sizes of the programs are not exact."""
_PROGRAMS = {_SHOP: (150, 50), "search": (50, 45), "report": (-20, 40), "backup": (-80, 30)}
"""The programs of the demo, as {name: (priority, initial size in MiB)}."""
_BACKENDS = """\
Part 2 used the backend oom-score-adj, which works on every kernel. Part 3
used the backend map, which changes who is killed only on a kernel with the
hook bpf_oom_evaluate_task."""
_ORDINALS = ("first", "second", "third", "last")
_FRAME = 0.1
_LARGEST_STEP = 10
"""The most MiB that the program "web shop" allocates between two display updates.

Killing any one of the demo's programs frees more memory than this, so one such allocation causes at most one kill.
"""
_TIMEOUT = 60.0


@dataclass(frozen=True, slots=True)
class _Day:
    """One part of the demo, in which the program "web shop" allocates memory until it has enough or is killed."""

    title: str
    priorities: bool
    beginning: str
    reason: str
    """The explanation that is shown for the kernel's choice of victim."""
    expected: tuple[str, ...]
    """The programs that the kernel is expected to kill, in order."""
    ending: str


_DAYS = (
    _Day(
        "1. Linux decides alone",
        priorities=False,
        beginning=f"Four programs share {_LIMIT} MiB of memory.",
        reason="which used the most",
        expected=(_SHOP,),
        ending="The shop is closed on its busiest day.",
    ),
    _Day(
        "2. The priorities count, through oom_score_adj",
        priorities=True,
        beginning="The same programs, but now each has a priority.",
        reason="which had the lowest priority",
        expected=("backup", "report"),
        ending="The shop stays open, and has all the memory that it needs.",
    ),
)


def run(console: Console, *, seconds: float = 20.0) -> int:
    """Run the demo, check the outcome of each step, and return the exit code: 0 if all parts worked, otherwise 1.

    The demo needs Linux and root. It changes nothing outside its own cgroups and its own BPF file system. Both are
    removed no matter how the demo ends. The demo shows two backends, `oom_score_adj` and the BPF map. If one backend
    cannot run on this machine, the demo prints the reason and continues.

    :param seconds: the approximate duration of the demo
    """
    console.print("\nWho is killed when memory runs out?\n", style="bold", highlight=False)
    worked = [
        _attempt(console, "oom_score_adj", lambda: _play_days(console, seconds)),
        _attempt(console, "the BPF map", lambda: show_pinned_map(console)),
    ]
    if not all(worked):
        return 1
    console.print(f"{_BACKENDS}\n", highlight=False)
    console.print("On Kubernetes, annotations give a pod its priority, such as that of the backup:\n", highlight=False)
    console.print("metadata:\n  annotations:", style="cyan", highlight=False)
    for key, value in annotations_for(_PROGRAMS["backup"][0]).items():
        console.print(f"    {key}: '{value}'", style="cyan", highlight=False, soft_wrap=True)
    return 0


def _attempt(console: Console, subject: str, show: Callable[[], None]) -> bool:
    """Run the demo of one backend, and return whether it worked. If it fails, print the reason."""
    try:
        show()
    except QrmError as error:
        console.print(Text(f"The demo of {subject} failed: {error}\n", "red"), soft_wrap=True)
        return False
    console.print()
    return True


def _play_days(console: Console, seconds: float) -> None:
    for number, day in enumerate(_DAYS):
        if number:
            console.print()
        _play(day, console, seconds / len(_DAYS))


def _play(day: _Day, console: Console, seconds: float) -> None:
    show_in = live if console.is_terminal else plain
    with Sandbox(_LIMIT * MIB) as box, show_in(console, day.title, _LIMIT) as view:
        pods = [box.start(name, size, priority) for name, (priority, size) in _PROGRAMS.items()]
        adjuster = ScoreAdjuster(box.root)
        if day.priorities:
            adjuster.sync(pods)
        killed: list[str] = []
        _show(view, day, box, killed, day.beginning, seconds * 0.2)
        note = "It is sale day: the shop needs more and more memory."
        missing = _SHOP_NEEDS - _PROGRAMS[_SHOP][1] + _MARGIN
        step = min(math.ceil(missing * _FRAME / (seconds * 0.45)), _LARGEST_STEP)
        end = time.monotonic() + _TIMEOUT
        while _SHOP not in killed and box.used(_SHOP) < _SHOP_NEEDS:
            view(_rows(day, box, killed), note)
            # After each OOM kill, this loop must update the `oom_score_adj` values before the kernel kills again. So
            # ask the shop program for only `step` MiB per iteration. If this process is delayed, the shop program then
            # stops allocating too, and cannot cause a second kill too early.
            if more := min(step, missing):
                box.grow(_SHOP, more, _FRAME)
                missing -= more
            for name in box.wait(_FRAME):
                adjuster.on_kills([box.pid(name)])
                killed.append(name)
                note = f"Memory ran out: Linux killed the {name}, {day.reason}."
            if time.monotonic() > end:
                raise QrmError(f"the {_SHOP} uses only {box.used(_SHOP)} of {_SHOP_NEEDS} MiB after {_TIMEOUT:.0f} s")
        if tuple(killed) != day.expected:
            raise QrmError(f"expected Linux to kill {' and '.join(day.expected)}, but it killed {' and '.join(killed)}")
        _show(view, day, box, killed, f"{note}\n{day.ending}", seconds * 0.25)


def _show(view: View, day: _Day, box: Sandbox, killed: Sequence[str], note: str, seconds: float) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        view(_rows(day, box, killed), note)
        time.sleep(_FRAME)


def _rows(day: _Day, box: Sandbox, killed: Sequence[str]) -> list[Row]:
    return [
        Row(
            name,
            priority if day.priorities else None,
            box.used(name),
            _ORDINALS[killed.index(name)] if name in killed else "",
        )
        for name, (priority, _) in _PROGRAMS.items()
    ]
