"""The evaluator runs in the kernel, without its hook: the kernel's test run calls it for each process in turn.

Most tests give it structures that harness.bpf.c makes up, so that a table can have every case. The last ones give it
real processes. Released kernels have no such hook, so only tests/e2e/test_map.py attaches it.
"""

import ctypes
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from itertools import permutations
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from qrm.bpf import BpfError, HashMap, MapConfig, MapInitializer, evaluator
from qrm.bpf.evaluator import HOOK, Evaluator, attach_evaluator
from qrm.bpf.libbpf import library
from qrm.oom.order import default_priority
from tests.support.waiting import eventually

KERNEL_DECIDES, SKIP, SELECT = 0, 2, 3
TOTAL = 1_000_000


class RunOptions(ctypes.Structure):
    """The start of `bpf_test_run_opts`."""

    _fields_ = (
        ("sz", ctypes.c_size_t),
        ("data", ctypes.c_uint64 * 3),
        ("ctx_in", ctypes.c_void_p),
        ("ctx_out", ctypes.c_void_p),
        ("ctx_size_in", ctypes.c_uint32),
        ("ctx_size_out", ctypes.c_uint32),
        ("retval", ctypes.c_uint32),
        ("repeat", ctypes.c_int),
    )


@dataclass(frozen=True)
class Process:
    """A process as the evaluator sees it. `cgroups` are the IDs of its cgroup and of those above it."""

    cgroups: tuple[int, ...] = (1,)
    pages: tuple[int, int, int, int] = (1000, 0, 0, 0)
    adjustment: int = 0
    killed: bool = False
    reaped: bool = False
    main_thread_exited: bool = False
    exited: bool = False


@dataclass(frozen=True)
class Kernel:
    """The programs of harness.bpf.c, and their map. Processes are in the slots 1 to 7; slot 0 stands for none."""

    programs: Evaluator
    priorities: HashMap

    def victim(self, *processes: Process) -> Process | None:
        """Return the process that the kernel would kill, asking the program as the kernel does."""
        chosen = None
        for process in processes:
            answer = self.answer(process, chosen)
            assert answer in (SKIP, SELECT), f"the kernel decides about {process}"
            if answer == SELECT:
                chosen = process
        return chosen

    def answer(self, process: Process, chosen: Process | None = None) -> int:
        """Return what the program says about a process, given the one that was chosen so far."""
        return self.ask(self._make_up(1, process), self._make_up(2, chosen) if chosen else 0)

    def ask(self, slot: int, chosen: int) -> int:
        """Return the same for the processes in two slots."""
        return self.run("ask", slot, chosen, TOTAL)

    def run(self, program: str, *arguments: int) -> int:
        """Run a program once, and return its result."""
        context = (ctypes.c_int64 * len(arguments))(*arguments)
        options = RunOptions(ctypes.sizeof(RunOptions), ctx_in=ctypes.addressof(context), ctx_size_in=8 * len(context))
        descriptor = library().bpf_program__fd(self.programs._programs()[program])
        assert library().bpf_prog_test_run_opts(descriptor, ctypes.byref(options)) == 0
        return int(options.retval)

    def _make_up(self, slot: int, process: Process) -> int:
        state = process.killed | process.reaped << 1 | process.main_thread_exited << 2 | process.exited << 3
        cgroups = (*process.cgroups, 0, 0, 0)[:4]
        assert self.run("make_up", slot, state, process.adjustment, *process.pages, *cgroups) == 0
        return slot


@pytest.fixture(scope="module")
def kernel(policy: Path) -> Iterator[Kernel]:
    with (
        HashMap.create(name="priorities", max_entries=1000) as priorities,
        Evaluator(priorities, policy.with_name("harness.bpf.o")) as programs,
    ):
        yield Kernel(programs, priorities)


LOW, HIGH, LAST, NOWHERE = (Process(cgroups=(number, 1)) for number in (10, 20, 30, 40))


@pytest.fixture
def priorities(kernel: Kernel) -> None:
    replace_entries(kernel, {10: -50, 20: 150, 30: 300})


@pytest.mark.usefixtures("priorities")
@pytest.mark.parametrize(
    ("processes", "victim"),
    [
        ([HIGH, LOW, LAST], LOW),
        ([HIGH, LAST], HIGH),
        ([NOWHERE], NOWHERE),
    ],
)
def test_the_lowest_priority_dies_first(kernel: Kernel, processes: list[Process], victim: Process) -> None:
    assert kernel.victim(*processes) == victim
    assert kernel.victim(*reversed(processes)) == victim


@pytest.mark.usefixtures("priorities")
def test_the_size_of_a_process_does_not_matter_between_priorities(kernel: Kernel) -> None:
    huge = replace(HIGH, pages=(TOTAL, 0, 0, 0), adjustment=999)
    assert kernel.victim(huge, LOW) == kernel.victim(LOW, huge) == LOW


@pytest.mark.usefixtures("priorities")
@pytest.mark.parametrize("counter", range(4))
def test_among_equal_priorities_the_one_that_uses_most_memory_dies_first(kernel: Kernel, counter: int) -> None:
    bigger = replace(HIGH, pages=tuple(3000 if index == counter else 0 for index in range(4)))
    assert kernel.victim(HIGH, bigger, HIGH) == kernel.victim(bigger, HIGH) == bigger


@pytest.mark.usefixtures("priorities")
def test_among_equal_priorities_oom_score_adj_counts_in_thousandths_of_the_total(kernel: Kernel) -> None:
    raised, lowered = replace(HIGH, adjustment=3), replace(HIGH, pages=(3500, 0, 0, 0), adjustment=-3)
    bigger = replace(HIGH, pages=(3999, 0, 0, 0))
    assert kernel.victim(bigger, raised, lowered) == raised
    assert kernel.victim(lowered, HIGH) == HIGH


@pytest.mark.usefixtures("priorities")
def test_a_cgroup_inside_a_container_has_the_priority_of_the_container(kernel: Kernel) -> None:
    nested = Process(cgroups=(99, 98, 10, 1))
    assert kernel.victim(HIGH, nested) == kernel.victim(nested, HIGH) == nested


@pytest.mark.usefixtures("priorities")
@pytest.mark.parametrize("chosen", [None, HIGH])
def test_processes_that_cannot_be_killed_are_skipped(kernel: Kernel, chosen: Process | None) -> None:
    assert kernel.answer(replace(LOW, adjustment=-1000), chosen) == SKIP
    assert kernel.answer(replace(LOW, reaped=True), chosen) == SKIP
    assert kernel.answer(LOW, chosen) == SELECT


@pytest.mark.usefixtures("priorities")
def test_the_kernel_decides_whether_to_wait_for_a_process_that_it_killed(kernel: Kernel) -> None:
    assert kernel.answer(replace(HIGH, killed=True), LOW) == KERNEL_DECIDES


@pytest.mark.usefixtures("priorities")
def test_a_process_whose_main_thread_has_exited_keeps_its_priority_and_size(kernel: Kernel) -> None:
    low, high = (replace(process, main_thread_exited=True, pages=(2000, 0, 0, 0)) for process in (LOW, HIGH))
    assert kernel.victim(HIGH, low) == kernel.victim(low, HIGH) == low
    assert kernel.victim(HIGH, high) == kernel.victim(high, HIGH) == high
    assert kernel.victim(LOW, high) == kernel.victim(high, LOW) == LOW


@pytest.mark.usefixtures("priorities")
def test_a_process_without_memory_is_left_to_the_kernel_if_nothing_else_was_found(kernel: Kernel) -> None:
    assert kernel.answer(replace(LOW, exited=True)) == KERNEL_DECIDES
    assert kernel.answer(replace(LOW, exited=True), HIGH) == SKIP


@pytest.mark.usefixtures("priorities")
def test_a_chosen_process_that_has_exited_since_is_kept_as_the_kernel_would_keep_it(kernel: Kernel) -> None:
    assert kernel.answer(HIGH, replace(LOW, exited=True)) == SKIP


def process(cgroup: int, percent: float, adjustment: int) -> Process:
    return Process((cgroup, 1), (0, int(TOTAL * percent / 100), 0, 0), adjustment)


def points(process: Process) -> int:
    """The kernel's formula."""
    return sum(process.pages) + process.adjustment * (TOTAL // 1000)


def replace_entries(kernel: Kernel, entries: dict[int, int]) -> None:
    for key, _ in kernel.priorities.items():
        kernel.priorities.delete(key)
    kernel.priorities.update_batch(entries)
    kernel.programs.set_highest(max(entries.values(), default=0))


DATABASE, DNS, REPORT = process(2, 12, -997), process(3, 1, 995), process(4, 1, 950)
DAEMON = process(99, 2, 0)


@pytest.mark.parametrize(
    ("pods", "other", "victim"),
    [
        pytest.param({DATABASE: 300}, process(99, 80, 0), "other", id="a host program leaks"),
        pytest.param({DATABASE: 199, DNS: 300}, process(99, 80, 0), "other", id="the same, beside a waiting pod"),
        pytest.param({DATABASE: 199, DNS: 300}, process(99, 80, 1000), "other", id="an opted-out pod leaks"),
        pytest.param({DATABASE: 0}, process(99, 80, -997), "other", id="a node-critical pod leaks"),
        pytest.param({DATABASE: 0, REPORT: 50}, process(99, 70, -997), DATABASE, id="the same, with annotations"),
        pytest.param({DATABASE: 100, DNS: 300}, process(99, 60, -500), "other", id="a score of a tenth"),
        pytest.param({DATABASE: 100, DNS: 300}, process(99, 59.9, -500), DATABASE, id="a score just below"),
        pytest.param({DATABASE: -80, REPORT: 0}, process(99, 36, -997), DATABASE, id="a large API server"),
        pytest.param({REPORT: 0, DNS: 300}, process(99, 12, 0), REPORT, id="a large service"),
        pytest.param({DATABASE: -50}, process(99, 80, 0), "other", id="the highest priority is negative"),
        pytest.param({DATABASE: 0, DNS: 0}, process(99, 80, -997), DNS, id="one priority: the kernel's order"),
        pytest.param({DATABASE: 199, REPORT: -80}, process(99, 80, 0), REPORT, id="a pod has more points"),
        pytest.param({DATABASE: -80, process(3, 80, 1000): 150}, DAEMON, DATABASE, id="a pod leaks beside a daemon"),
        pytest.param({DATABASE: 199}, DAEMON, "other", id="the kernel's protection of the most important pod"),
    ],
)
def test_a_process_without_a_priority_has_the_highest_but_at_most_0_from_a_tenth_of_the_memory(
    kernel: Kernel, pods: dict[Process, int], other: Process, victim: Process | str
) -> None:
    replace_entries(kernel, {pod.cgroups[0]: priority for pod, priority in pods.items()})
    victims = {kernel.victim(*order) for order in permutations([*pods, other])}
    assert victims == {other if victim == "other" else victim}


ENTRIES = st.dictionaries(st.integers(2, 6), st.sampled_from([-80, 0, 150, 300]), max_size=5)
PROCESSES = st.lists(
    st.builds(process, st.integers(2, 9), st.integers(0, 100), st.sampled_from([-999, -997, -250, 0, 3, 500, 1000])),
    min_size=1,
    max_size=4,
    unique_by=points,
)


@given(ENTRIES, PROCESSES)
@settings(max_examples=100, suppress_health_check=[HealthCheck.function_scoped_fixture])
def test_the_order_of_the_search_does_not_matter_and_pods_die_by_priority_and_then_by_points(
    kernel: Kernel, entries: dict[int, int], processes: list[Process]
) -> None:
    replace_entries(kernel, entries)
    (victim,) = {kernel.victim(*order) for order in permutations(processes)}

    def rank(each: Process) -> tuple[int, int]:
        default = default_priority(points(each), TOTAL * 4096, max(entries.values(), default=0))
        return entries.get(each.cgroups[0], default), -points(each)

    assert victim == min(processes, key=rank)


def test_a_new_evaluator_takes_the_highest_priority_from_the_map_and_then_from_the_agent(
    policy: Path, bpffs: str
) -> None:
    config = MapConfig(f"{bpffs}/priorities")
    with HashMap.open_or_create(config.path, name="earlier") as priorities:
        priorities.update_batch({2: 100, 3: 300})
        kernel = Kernel(Evaluator(priorities, policy.with_name("harness.bpf.o")), priorities)
        assert kernel.victim(DAEMON, DATABASE) == DATABASE
        with closing(MapInitializer(config, attach=lambda *_: kernel.programs)) as maps:
            maps.set_highest(100)
            maps.attempt()
            assert kernel.victim(DAEMON, DATABASE) == DAEMON
            maps.set_highest(300)
            assert kernel.victim(DAEMON, DATABASE) == DATABASE


@given(st.sets(st.integers(2, 6)), PROCESSES)
@settings(max_examples=40, suppress_health_check=[HealthCheck.function_scoped_fixture])
def test_with_a_single_priority_in_the_map_the_victim_is_that_of_the_kernel(
    kernel: Kernel, cgroups: set[int], processes: list[Process]
) -> None:
    replace_entries(kernel, dict.fromkeys(cgroups, 0))
    assert kernel.victim(*processes) == max(processes, key=points)


def test_attaching_without_the_hook_is_an_error(kernel: Kernel) -> None:
    with HashMap.create(name="unused", max_entries=1) as unused, pytest.raises(BpfError) as caught:
        attach_evaluator(unused, "/nowhere")
    assert str(caught.value) == f"this kernel has no {HOOK}"


def test_the_shipped_object_needs_the_hook_and_takes_the_map_and_the_constants(
    kernel: Kernel, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(evaluator, "HOOK", "out_of_memory")  # which every kernel has, so that loading is tried
    with pytest.raises(BpfError, match=r"^load evaluator\.bpf\.o: "):
        evaluator.load_evaluator(kernel.priorities)


def test_a_hook_in_a_module_is_found(kernel: Kernel, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(evaluator, "_BTF", tmp_path)
    (tmp_path / "similar").write_text(f"\0{HOOK}_count\0my_{HOOK}\0")
    with pytest.raises(BpfError, match="this kernel has no"):
        evaluator.load_evaluator(kernel.priorities)
    (tmp_path / "vendor").write_text(f"\0task\0{HOOK}\0")
    with pytest.raises(BpfError, match=r"^load evaluator|of the module vendor: .* needs CAP_SYS_ADMIN"):
        evaluator.load_evaluator(kernel.priorities)  # the kernel itself knows no such module


def test_the_evaluator_gives_way_to_another_program_that_uses_the_map(kernel: Kernel) -> None:
    if not evaluator.users(kernel.priorities):
        pytest.skip("listing programs needs CAP_SYS_ADMIN")
    with pytest.raises(BpfError, match=r"the program '\w+' uses the map already"):
        attach_evaluator(kernel.priorities, "/nowhere")


HOG = """
import ctypes, sys, threading
memory = b"x" * (int(sys.argv[1]) << 20)
threading.Thread(target=threading.Event().wait).start()
print(flush=True)
input()
ctypes.CDLL(None).pthread_exit(None)
"""


def exit_main_thread(hog: subprocess.Popen[bytes]) -> None:
    assert hog.stdin is not None
    os.write(hog.stdin.fileno(), b"\n")
    eventually(lambda: "State:\tZ" in Path(f"/proc/{hog.pid}/status").read_text())


@pytest.mark.parametrize("main_threads", ["running", "exited"])
def test_real_processes_are_compared_by_the_priority_of_their_cgroup_and_then_by_size(
    kernel: Kernel, cgroup: Callable[[str], Path], main_threads: str
) -> None:
    small, big = 1, 2
    keys = []
    with ExitStack() as stack:
        for slot, mebibytes in ((small, "1"), (big, "30")):
            folder = cgroup("cpu")
            keys.append(os.stat(folder).st_ino)
            command = [sys.executable, "-I", "-S", "-c", HOG, mebibytes]
            hog = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            stack.callback(hog.kill)
            kernel.run("adopt", slot)
            assert hog.stdout is not None
            hog.stdout.readline()
            if main_threads == "exited":
                exit_main_thread(hog)
            (folder / "cgroup.procs").write_text(str(hog.pid))
        for priorities, victim in (((7, 8), small), ((8, 7), big), ((7, 7), big)):
            kernel.priorities.update_batch(dict(zip(keys, priorities, strict=True)))
            assert kernel.ask(small, big) == (SELECT if victim == small else SKIP)
            assert kernel.ask(big, small) == (SELECT if victim == big else SKIP)


@pytest.mark.parametrize("depth", [3, 16, 40])
def test_nested_cgroups_do_not_hide_a_process(kernel: Kernel, cgroup: Callable[[str], Path], depth: int) -> None:
    folder = cgroup("cpu")
    innermost = folder.joinpath(*["nested"] * depth)
    innermost.mkdir(parents=True)
    replace_entries(kernel, {os.stat(folder).st_ino: -100, 1 << 40: 150, 1 << 41: 199})
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as tenant:
        kernel.run("adopt", 1)
        (innermost / "cgroup.procs").write_text(str(tenant.pid))
        kernel._make_up(2, process(1 << 40, 1, -997))
        assert (kernel.ask(1, 2), kernel.ask(2, 1)) == (SELECT, SKIP)


TRACED = """
import ctypes, sys, threading
libc, end = ctypes.CDLL(None), threading.Event()
threads = [threading.Thread(target=end.wait) for _ in range(12)]

def work():
    print(*(thread.native_id for thread in threads), flush=True)
    input()
    end.set()
    input()

for thread in (*threads, threading.Thread(target=work)):
    thread.start()
libc.pthread_exit(None)
"""
TRACER = """
import ctypes, sys
SEIZE = 0x4206
print(max(abs(ctypes.CDLL(None).ptrace(SEIZE, int(thread), None, None)) for thread in sys.argv[1:]), flush=True)
input()
"""


@pytest.mark.parametrize("is_alive", [True, False], ids=["one thread runs", "all threads have ended"])
def test_ended_threads_neither_hide_a_process_nor_attract_the_kills(
    kernel: Kernel, cgroup: Callable[[str], Path], is_alive: bool
) -> None:
    """The kernel keeps an ended thread in the list of its process for as long as a tracer does not wait for it."""

    def start(program: str, *arguments: str) -> subprocess.Popen[str]:
        command = [sys.executable, "-I", "-S", "-c", program, *arguments]
        child = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        stack.callback(child.kill)
        return child

    def states() -> list[bool]:
        return ["State:\tZ" in status.read_text() for status in Path(f"/proc/{tenant.pid}/task").glob("*/status")]

    folder = cgroup("cpu")
    replace_entries(kernel, {os.stat(folder).st_ino: -100, 1 << 40: 199})
    with ExitStack() as stack:
        tenant = start(f"import os; open('{folder}/cgroup.procs', 'w').write(str(os.getpid()))\n{TRACED}")
        kernel.run("adopt", 1)
        assert tenant.stdout is not None
        assert tenant.stdin is not None
        tracer = start(TRACER, *tenant.stdout.readline().split())
        assert tracer.stdout is not None
        if tracer.stdout.readline() != "0\n":
            pytest.skip("this process may not trace its children")
        print(file=tenant.stdin, flush=True)
        if not is_alive:
            print(file=tenant.stdin, flush=True)
        eventually(lambda: states().count(False) == is_alive, retry_on=(OSError,))
        important = kernel._make_up(2, Process((1 << 40,)))
        assert kernel.ask(1, important) == (SELECT if is_alive else SKIP)
        assert kernel.ask(important, 1) == SKIP
