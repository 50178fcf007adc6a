"""`MapInitializer` gets the map and attaches a program, and each may fail without hurting the rest."""

from __future__ import annotations

import errno
import os
import threading
from collections.abc import Callable, Iterator

import pytest

from qrm.bpf import BpfError, HashMap, InitRegistry, MapConfig, MapInitializer, MapStatus, initializer, register_init


@pytest.fixture
def config(bpffs: str) -> MapConfig:
    return MapConfig(path=f"{bpffs}/priorities", max_entries=10)


@pytest.fixture
def registry() -> InitRegistry:
    return InitRegistry()


Make = Callable[..., MapInitializer]


@pytest.fixture
def make(config: MapConfig, registry: InitRegistry) -> Iterator[Make]:
    """make(attach=...) -> an initializer that was not started."""
    made = []

    def create(**options: Callable[[HashMap], int]) -> MapInitializer:
        made.append(MapInitializer(config, registry=registry, **{"attach": no_hook, **options}))
        return made[-1]

    yield create
    for started in made:
        started.close()


def no_hook(_: HashMap) -> int:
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

    def fail(_: MapConfig) -> HashMap:
        tried.append("fail")
        raise RuntimeError("the policy does not load")

    def decline(_: MapConfig) -> None:
        tried.append("decline")

    def create(config: MapConfig) -> HashMap:
        tried.append("create")
        return HashMap.create(name="own", max_entries=3)

    registry.register("create", create, order=2)
    registry.register("fail", fail, order=-1)
    registry.register("decline", decline)
    priorities = make()
    priorities.attempt()
    assert tried == ["fail", "decline", "create"]
    assert priorities.current().max_entries == 3
    assert priorities.status.source == "create"
    with HashMap.open_pinned(config.path) as pinned:  # others find it where the configuration says
        assert pinned.id == priorities.current().id


def test_as_long_as_no_function_returns_a_map_the_error_says_why(
    make: Make, registry: InitRegistry, config: MapConfig
) -> None:
    registry.register("policy", lambda _: None)
    with HashMap.create(name="narrow", key="u32") as narrow:
        narrow.pin(config.path)
        priorities = make()
        priorities.attempt()
        with pytest.raises(
            BpfError, match=r"no BPF map yet: policy: returned no map; reuse or create: .* expected a hash"
        ):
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


def test_a_function_that_hangs_blocks_nobody(make: Make, registry: InitRegistry) -> None:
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
    program = os.open("/dev/null", os.O_RDONLY)

    def attach(_: HashMap) -> int:
        entered.set()
        release.wait()
        return program

    priorities = make(attach=attach)
    priorities.start()
    entered.wait()
    priorities.close()
    release.set()
    priorities._thread.join()
    with pytest.raises(OSError, match="Bad file descriptor"):
        os.fstat(program)


def test_the_map_works_without_the_program(make: Make) -> None:
    priorities = make(attach=no_hook)
    priorities.attempt()
    priorities.current().update(1, 1)
    assert priorities.status == MapStatus("reuse or create", "", "there is no hook")


def test_after_the_pin_was_replaced_map_and_program_are_the_new_ones(make: Make, config: MapConfig) -> None:
    attached, programs = [], []

    def attach(current: HashMap) -> int:
        attached.append(current.id)
        programs.append(os.open("/dev/null", os.O_RDONLY))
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
    for program in programs:
        with pytest.raises(OSError, match="Bad file descriptor"):
            os.fstat(program)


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
    assert registry.functions()[0] == ("policy", print)
    assert "'policy' that initializes the BPF map is replaced" in caplog.text
    assert register_init.__self__ is initializer._registry
