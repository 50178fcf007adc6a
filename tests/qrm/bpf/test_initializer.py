"""`MapInitializer` gets the map and attaches a program, and each may fail without hurting the rest."""

import errno
import io
import os
import threading
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import NoReturn

import pytest

from qrm.bpf import BpfError, HashMap, InitRegistry, MapConfig, MapInitializer, MapStatus, initializer, register_init
from qrm.bpf.evaluator import attach_policy
from qrm.bpf.links import links_folder, pinned_links, unpin_links
from qrm.bpf.objects import BpfObject
from tests.qrm.bpf.foreign_maps import pin_narrow_map
from tests.support.waiting import eventually


@pytest.fixture
def config(bpffs: str) -> MapConfig:
    return MapConfig(path=f"{bpffs}/priorities", max_entries=10)


@pytest.fixture
def registry() -> InitRegistry:
    return InitRegistry()


type Make = Callable[..., MapInitializer]


@pytest.fixture
def make(config: MapConfig, registry: InitRegistry) -> Iterator[Make]:
    """make(attach=...) -> an initializer that was not started."""
    made = []

    def create(**options: initializer.Attach) -> MapInitializer:
        made.append(MapInitializer(config, registry=registry, **{"attach": no_hook, **options}))
        return made[-1]

    yield create
    for started in made:
        started.close()


def no_hook(*_: object) -> NoReturn:
    raise BpfError(errno.EOPNOTSUPP, "there is no hook")


def test_the_pinned_map_is_created_and_then_reused(make: Make) -> None:
    first, second = make(), make()
    first.attempt()
    first.current().update(1, -50)
    second.attempt()
    assert second.current().lookup(1) == -50


def test_functions_are_tried_in_order_until_one_returns_a_map(
    make: Make, registry: InitRegistry, config: MapConfig
) -> None:
    tried = []

    def decline(_: MapConfig) -> None:
        tried.append("decline")

    def create(config: MapConfig) -> HashMap:
        tried.append("create")
        return HashMap.create(name="own", max_entries=3)

    registry.register("create", create, order=2)
    registry.register("decline", decline)
    priorities = make()
    priorities.attempt()
    assert tried == ["decline", "create"]
    assert priorities.current().max_entries == 3
    assert priorities.status.source == "create"
    with HashMap.open_pinned(config.path) as pinned:  # others find it where the configuration says
        assert pinned.id == priorities.current().id


def test_a_function_that_raises_is_tried_again_and_is_not_replaced_by_the_default(
    make: Make, registry: InitRegistry, config: MapConfig, caplog: pytest.LogCaptureFixture
) -> None:
    errors = [OSError("the module is not loaded yet")]

    def own(_: MapConfig) -> HashMap:
        if errors:
            raise errors.pop()
        return HashMap.create(name="own", max_entries=3)

    registry.register("own", own)
    priorities = make()
    priorities.attempt()
    assert "own: OSError: the module is not loaded yet" in caplog.text
    assert not os.path.exists(config.path)
    priorities.attempt()
    assert (priorities.status.source, priorities.current().max_entries) == ("own", 3)


def test_a_result_that_is_no_map_is_reported_and_is_not_replaced_by_the_default(
    make: Make, registry: InitRegistry
) -> None:
    registry.register("own", lambda config: config.path)
    priorities = make()
    priorities.attempt()
    assert priorities.status.problem.endswith("expected the function to return a HashMap or None, got str")


def test_as_long_as_no_function_returns_a_map_the_error_says_why(
    make: Make, registry: InitRegistry, config: MapConfig
) -> None:
    registry.register("policy", lambda _: None)
    pin_narrow_map(config.path)
    priorities = make()
    priorities.attempt()
    with pytest.raises(BpfError, match=r"no BPF map yet: policy: returned no map; reuse or create: .* expected a hash"):
        priorities.current()
    os.unlink(config.path)
    priorities.attempt()
    assert priorities.current().max_entries == 10


def test_a_function_may_not_return_another_map_than_the_pinned_one(
    make: Make, registry: InitRegistry, config: MapConfig
) -> None:
    registry.register("other", lambda _: HashMap.create(name="other", max_entries=1))
    with HashMap.open_or_create(config.path, name="pinned", max_entries=10) as pinned:
        priorities = make()
        priorities.attempt()
        assert priorities.current().id == pinned.id


def test_a_function_that_hangs_does_not_block_others(make: Make, registry: InitRegistry) -> None:
    release, entered = threading.Event(), threading.Event()

    def hang(_: MapConfig) -> HashMap:
        entered.set()
        release.wait()
        return HashMap.create(name="late", max_entries=1)

    registry.register("hang", hang)
    priorities = make()
    priorities.start()
    entered.wait()
    with pytest.raises(BpfError, match="not initialized yet") as caught:
        priorities.current()
    assert caught.value.errno == errno.EAGAIN
    priorities.close()
    release.set()
    priorities._thread.join()
    assert priorities.status.source == ""


def test_a_program_that_is_attached_only_after_the_end_is_detached(make: Make) -> None:
    release, entered = threading.Event(), threading.Event()
    program = io.BytesIO()

    def attach(*_: object) -> io.BytesIO:
        entered.set()
        release.wait()
        return program

    priorities = make(attach=attach)
    priorities.start()
    entered.wait()
    priorities.close()
    release.set()
    priorities._thread.join()
    assert program.closed


def test_the_map_works_without_the_program(make: Make) -> None:
    priorities = make(attach=no_hook)
    priorities.attempt()
    priorities.current().update(1, 1)
    assert priorities.status == MapStatus("reuse or create", "", "there is no hook")


def test_after_the_pin_was_replaced_map_and_program_are_the_new_ones(make: Make, config: MapConfig) -> None:
    attached, programs = [], []

    def attach(current: HashMap, links: str) -> io.BytesIO:
        attached.append(current.id)
        programs.append(io.BytesIO())
        return programs[-1]

    priorities = make(attach=attach)
    for _ in range(2):
        priorities.attempt()
    old = priorities.current().id
    os.unlink(config.path)
    with HashMap.open_or_create(config.path, name="new", max_entries=20) as new:
        assert priorities.current().id == new.id
        priorities.attempt()
        assert attached == [old, new.id]
    priorities.close()
    assert [program.closed for program in programs] == [True, True]


def test_after_the_pin_was_removed_the_map_is_initialized_again(make: Make, config: MapConfig) -> None:
    priorities = make()
    priorities.attempt()
    old = priorities.current().id
    os.unlink(config.path)
    with pytest.raises(BpfError, match="nothing is pinned there"):
        priorities.current()
    with pytest.raises(BpfError, match=r"the pin .* has disappeared"):
        priorities.current()
    priorities.attempt()
    assert priorities.current().id != old


def policy_runs_on(priorities: HashMap) -> bool:
    """Whether policy.bpf.c is attached and uses this map."""
    priorities.update(1, 7)
    name = Path("/proc/thread-self/comm")
    name.write_text(name.read_text().rstrip("\n"))
    return priorities.lookup(1) == -7


def test_an_object_file_runs_on_the_pinned_map_instead_of_the_evaluator(
    make: Make, registry: InitRegistry, config: MapConfig, policy: Path
) -> None:
    registry.register("mine", policy)
    priorities = make(attach=lambda *_: pytest.fail("the evaluator was attached"))
    priorities.attempt()
    assert priorities.status == MapStatus("mine", "", "")
    with HashMap.open_pinned(config.path) as pinned:
        assert pinned.max_entries == config.max_entries
        assert policy_runs_on(pinned)


def test_the_program_outlives_its_agent_is_replaced_without_a_gap_and_ends_with_its_pin(
    make: Make, registry: InitRegistry, config: MapConfig, policy: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    registry.register("mine", policy)
    old = make()
    old.attempt()
    old.close()
    with HashMap.open_pinned(config.path) as pinned:
        runs, attach = [policy_runs_on(pinned)], BpfObject.attach
        monkeypatch.setattr(BpfObject, "attach", lambda self: (runs.append(policy_runs_on(pinned)), attach(self)))
        new = make()
        new.attempt()
        new.close()
        assert [*runs, policy_runs_on(pinned)] == [True, True, True]
        assert pinned_links(links_folder(config.path)) == ["policy"]
        unpin_links(links_folder(config.path))
        eventually(lambda: not policy_runs_on(pinned), "the kernel has released both programs")
    assert os.listdir(os.path.dirname(config.path)).count("priorities_links") == 0


def test_the_program_of_a_predecessor_keeps_deciding_until_an_attempt_to_replace_it_succeeds(
    make: Make, config: MapConfig, policy: Path
) -> None:
    attempts = [partial(attach_policy, policy), no_hook, partial(attach_policy, policy)]
    old, new = (make(attach=lambda *arguments: attempts.pop(0)(*arguments)) for _ in range(2))
    old.attempt()
    old.close()
    for problem in ("there is no hook", ""):
        new.attempt()
        assert (new.status.evaluator, pinned_links(links_folder(config.path))) == (problem, ["policy"])


def test_a_pin_of_a_link_that_someone_has_removed_comes_back(make: Make, config: MapConfig, policy: Path) -> None:
    agent = make(attach=partial(attach_policy, policy))
    agent.attempt()
    unpin_links(links_folder(config.path))
    agent.attempt()
    agent.close()
    with HashMap.open_pinned(config.path) as pinned:
        assert (pinned_links(links_folder(config.path)), policy_runs_on(pinned)) == (["policy"], True)


def test_an_object_file_follows_a_pin_that_was_replaced(
    make: Make, registry: InitRegistry, config: MapConfig, policy: Path
) -> None:
    registry.register("mine", str(policy))
    priorities = make()
    priorities.attempt()
    os.unlink(config.path)
    with HashMap.open_or_create(config.path, name="new", max_entries=20) as new:
        assert not policy_runs_on(new)
        priorities.attempt()
        assert policy_runs_on(new)


def test_an_object_file_that_does_not_load_is_reported_and_the_map_still_works(
    make: Make, registry: InitRegistry
) -> None:
    registry.register("mine", __file__)
    priorities = make(attach=lambda *_: pytest.fail("the evaluator was attached"))
    priorities.attempt()
    priorities.current().update(1, 1)
    assert priorities.status.evaluator.startswith(f"open {Path(__file__).resolve()}: ")


def test_a_missing_object_file_is_rejected_at_once(registry: InitRegistry, tmp_path: Path) -> None:
    with pytest.raises(FileNotFoundError, match=r"policy\.bpf\.o"):
        registry.register("mine", tmp_path / "policy.bpf.o")


def test_two_initializers_do_not_share_functions_unless_both_use_the_default_registry(
    make: Make, monkeypatch: pytest.MonkeyPatch, config: MapConfig
) -> None:
    shared = InitRegistry()
    monkeypatch.setattr(initializer, "_registry", shared)
    shared.register("policy", lambda config: HashMap.open_or_create(config.path, name="policy", max_entries=5))
    own, default = make(), MapInitializer(config, attach=no_hook)
    own.attempt()
    default.attempt()
    assert (own.status.source, default.status.source) == ("reuse or create", "policy")
    default.close()
    assert own.current().max_entries == 10


def test_a_registered_function_replaces_the_one_with_its_name(caplog: pytest.LogCaptureFixture) -> None:
    registry = InitRegistry()
    registry.register("policy", lambda _: None)
    registry.register("policy", print, order=5)
    assert registry.sources()[0].function is print
    assert "'policy' of the BPF map is replaced" in caplog.text
    assert register_init.__self__ is initializer._registry
