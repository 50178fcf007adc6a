"""`HashMap` on the real kernel."""

import errno
import os
import threading
from collections.abc import Callable
from typing import Any

import pytest

from qrm.bpf import BpfError, HashMap, maps
from tests.qrm.bpf.foreign_maps import pin_narrow_map


@pytest.fixture
def fresh(bpf: None) -> HashMap:
    return HashMap.create(name="test", max_entries=20_000)


def test_an_entry_can_be_written_read_and_deleted(fresh: HashMap) -> None:
    assert fresh.lookup(1 << 63) is None
    fresh.update(1 << 63, -50)
    fresh.update(1 << 63, -51)
    assert fresh.lookup(1 << 63) == -51
    assert dict(fresh.items()) == {1 << 63: -51}
    assert (fresh.delete(1 << 63), fresh.delete(1 << 63)) == (True, False)
    assert not fresh.items()


def test_a_number_that_does_not_fit_is_rejected(fresh: HashMap) -> None:
    extremes = {0: (1 << 63) - 1, (1 << 64) - 1: -(1 << 63)}
    fresh.update_batch(extremes)
    assert dict(fresh.items()) == extremes
    for key, value, message in (
        (-1, 0, "-1 does not fit u64, which holds 0 to"),
        (1 << 64, 0, f"{1 << 64} does not fit u64"),
        (1, 1 << 63, f"{1 << 63} does not fit s64"),
    ):
        with pytest.raises(OverflowError, match=message):
            fresh.update(key, value)
        with pytest.raises(OverflowError, match=message):
            fresh.update_batch({0: 0, key: value})


def test_many_entries_are_written_and_read_with_few_calls(fresh: HashMap) -> None:
    many = {key * 7919: key % 400 - 100 for key in range(20_000)}
    fresh.update_batch(many)
    assert dict(fresh.items()) == many


def test_kernels_without_batch_calls_get_the_entries_one_by_one(
    fresh: HashMap, monkeypatch: pytest.MonkeyPatch
) -> None:
    call: Callable[..., int] = maps.call

    def old_kernel(function: str, *arguments: Any, **options: Any) -> int:
        if function.endswith("_batch"):
            raise BpfError(errno.EINVAL, "no such command")
        return call(function, *arguments, **options)

    monkeypatch.setattr(maps, "call", old_kernel)
    many = {key: -key for key in range(500)}
    fresh.update_batch(many)
    assert dict(fresh.items()) == many


def test_a_full_map_is_reported_as_an_error(bpf: None) -> None:
    with HashMap.create(name="small", max_entries=2) as small:
        small.update_batch({1: 1, 2: 2})
        for write in (lambda: small.update(3, 3), lambda: small.update_batch({3: 3})):
            with pytest.raises(BpfError, match=r"the map 'small': write .*the map is full") as caught:
                write()
            assert caught.value.errno == errno.E2BIG


def test_another_handle_sees_the_same_entries(fresh: HashMap, bpffs: str) -> None:
    fresh.pin(f"{bpffs}/priorities")
    fresh.update(7, 70)
    with HashMap.open_pinned(f"{bpffs}/priorities") as again:
        assert (again.id, again.max_entries, again.lookup(7)) == (fresh.id, 20_000, 70)


def test_an_existing_map_is_reused_whatever_its_size(bpffs: str) -> None:
    path = f"{bpffs}/folder/priorities"
    with HashMap.open_or_create(path, name="first", max_entries=10) as first:
        first.update(7, 70)
    with HashMap.open_or_create(path, name="second", max_entries=20) as second:
        assert (second.id, second.max_entries, second.lookup(7)) == (first.id, 10, 70)


def test_a_map_of_another_type_is_rejected_and_left_alone(bpffs: str) -> None:
    path = f"{bpffs}/priorities"
    pin_narrow_map(path)
    inode = os.stat(path).st_ino
    for open_map in (HashMap.open_pinned, lambda path: HashMap.open_or_create(path, name="new")):
        with pytest.raises(BpfError, match=r"expected a hash map with keys of 8 .* found .* keys of 4 and") as caught:
            open_map(path)
        assert caught.value.errno == errno.EINVAL
    assert os.stat(path).st_ino == inode


def test_processes_that_create_the_map_at_once_share_one(bpffs: str) -> None:
    ids, barrier = set[int](), threading.Barrier(8)

    def create() -> None:
        barrier.wait()
        with HashMap.open_or_create(f"{bpffs}/priorities", name="raced", max_entries=10) as found:
            ids.add(found.id)

    in_threads(create, 8)
    assert len(ids) == 1


def test_a_path_that_can_be_neither_opened_nor_created_is_an_error(bpffs: str) -> None:
    os.symlink("missing", f"{bpffs}/priorities")
    with pytest.raises(BpfError, match="something is pinned there already"):
        HashMap.open_or_create(f"{bpffs}/priorities", name="test", max_entries=1)


def test_threads_do_not_disturb_each_other(fresh: HashMap) -> None:
    numbers = iter(range(4))

    def write() -> None:
        start = next(numbers) * 1000
        for key in range(start, start + 1000):
            fresh.update(key, -key)
            assert fresh.lookup(key) == -key

    in_threads(write, 4)
    assert dict(fresh.items()) == {key: -key for key in range(4000)}


def test_a_closed_map_never_uses_its_old_descriptor(fresh: HashMap) -> None:
    descriptor = fresh.fileno()
    fresh.close()
    fresh.close()
    with HashMap.create(name="other", max_entries=1) as other:
        assert other.fileno() == descriptor
        with pytest.raises(BpfError, match="the map is closed") as caught:
            fresh.update(1, 1)
        assert caught.value.errno == errno.EBADF
        assert not other.items()


@pytest.mark.parametrize(
    ("attempt", "code", "message"),
    [
        (
            lambda folder: HashMap.open_pinned(f"{folder}/none"),
            errno.ENOENT,
            "open the map at .*nothing is pinned there",
        ),
        (lambda _: HashMap.open_pinned(__file__), errno.EACCES, "not a pinned map"),
        (lambda _: pin(__file__ + "x"), errno.EPERM, "pin at .*on a BPF file system.*`mount -t bpf"),
        (lambda folder: pin(f"{folder}/a/b"), errno.ENOENT, "the folder does not exist"),
        (lambda folder: pin(f"{folder}/pinned", f"{folder}/pinned"), errno.EEXIST, "something is pinned there already"),
    ],
)
def test_an_error_names_the_attempt_and_the_remedy(
    bpffs: str, attempt: Callable[[str], object], code: int, message: str
) -> None:
    with pytest.raises(BpfError, match=message) as caught:
        attempt(bpffs)
    assert caught.value.errno == code


@pytest.mark.parametrize(
    "wrong",
    [{"name": "has-dash"}, {"name": "x" * 16}, {"name": ""}, {"max_entries": 0}],
)
def test_invalid_arguments_are_rejected_before_the_kernel_sees_them(wrong: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match="expected"):
        HashMap.create(**{"name": "test", **wrong})


def test_nothing_stays_open_after_an_error(bpffs: str) -> None:
    pin_narrow_map(f"{bpffs}/narrow")
    before = len(os.listdir("/proc/self/fd"))
    for _ in range(3):
        with pytest.raises(BpfError):
            HashMap.open_pinned(f"{bpffs}/narrow")
        with pytest.raises(BpfError):
            HashMap.open_or_create("/proc/self/nowhere", name="lost")
    assert len(os.listdir("/proc/self/fd")) == before


def pin(*paths: str) -> None:
    with HashMap.create(name="test", max_entries=1) as created:
        for path in paths:
            created.pin(path)


def in_threads(work: Callable[[], None], count: int) -> None:
    errors = []

    def guarded() -> None:
        try:
            work()
        except Exception as error:  # noqa: BLE001 - raised below
            errors.append(error)

    threads = [threading.Thread(target=guarded) for _ in range(count)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]
