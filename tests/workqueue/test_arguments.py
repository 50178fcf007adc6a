"""`checked` accepts what an annotation allows, and refuses what would go wrong later or in silence."""

import functools
import itertools
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Annotated, Any, Literal, Protocol, TypedDict, Unpack
from unittest.mock import AsyncMock, Mock

import pytest

from workqueue.arguments import Rule, checked, not_coroutine, rule_for


class Runnable(Protocol):
    def run(self, stop: int) -> None: ...


class Plain:
    def run(self, stop: int) -> None: ...


class Async:
    async def run(self, stop: int) -> None: ...

    async def __call__(self, item: int) -> None: ...


def plain(item: int, extra: int = 0) -> None: ...


async def coroutine(item: int) -> None: ...


def generator(item: int) -> Iterator[int]:
    yield item


RULES = [
    (bool, "True or False", [True, False], ["false", 0, 1, None]),
    (bool | None, "True, False or None", [None, False], [""]),
    (int, "an integer", [0, -1], [True, 1.0, "1"]),
    (float, "a number", [1, 1.5, Fraction(1, 2)], [True, "1", None]),
    (Literal["a", "b"] | None, "'a', 'b' or None", ["a", None], ["A", ["a"]]),
    (
        Sequence[str],
        "a list (each item a string)",
        [[], ("a",), {"a"}, {"a": 1}.keys()],
        ["a", {"a": 1}, [1], iter("a")],
    ),
    (Iterable[str], "a list (each item a string)", [["a"], iter("a")], ["a", b"a", 1]),
    (Mapping[str, int], "a dict (each value an integer)", [{}, {"a": 1}], [[("a", 1)], {"a": "1"}]),
    (tuple[str, int], "a tuple (a string, an integer)", [("a", 1), ["a", 1]], [(1, "a"), ("a",)]),
    (
        Callable[[int], object],
        "a non-async function of (int)",
        [plain, print, Mock(), [].append, functools.partial(plain, extra=1), lambda *arguments: None],
        [coroutine, functools.partial(coroutine), Async(), AsyncMock(), generator, lambda: None, "plain"],
    ),
    (Callable[[int], Awaitable[None] | None], "a function of (int)", [plain, coroutine, Async()], [generator]),
    (Callable[[int], Iterable[int]], "a non-async function of (int)", [generator], [coroutine]),
    (Runnable, "a Runnable (an instance with run())", [Plain(), Mock()], [Plain, Async(), plain]),
    (Annotated[int, Rule("an even number", lambda value: value % 2 == 0)], "an even number", [2], [1]),
    (Any | None, "anything", [object()], []),
]


@pytest.mark.parametrize(("annotation", "expected", "right", "wrong"), RULES, ids=[row[1] for row in RULES])
def test_an_annotation_becomes_a_rule(annotation: Any, expected: str, right: list[Any], wrong: list[Any]) -> None:
    rule = rule_for(annotation)
    assert rule.expected == expected
    assert [value for value in right if not rule.accepts(value)] == []
    assert [value for value in wrong if rule.accepts(value)] == []


class Options(TypedDict, total=False):
    workers: int


@checked
def start(name: str, *tags: str, mode: Literal["a", "b"] = "a", stdin: bytes = b"", **options: Unpack[Options]) -> str:
    return name


@pytest.mark.parametrize(
    ("args", "kwargs", "error", "message"),
    [
        ((1,), {}, TypeError, "name: expected a string, got 1"),
        ((), {"name": 1}, TypeError, "name: expected a string, got 1"),
        (("n", "t", 2), {}, TypeError, "tags: expected a string, got 2"),
        (("n",), {"mode": "c"}, ValueError, "mode: expected 'a' or 'b', got 'c'"),
        (("n",), {"mode": 1}, TypeError, "mode: expected 'a' or 'b', got 1"),
        (("n",), {"stdin": "hunter2"}, TypeError, "stdin: expected bytes, got str$"),
        (("n",), {"workers": "2"}, TypeError, "workers: expected an integer, got '2'"),
        (("n",), {"worker": 2}, TypeError, "unexpected keyword argument 'worker'; it takes .*workers"),
        ((coroutine,), {}, TypeError, r"got async def coroutine\(item\)"),
    ],
)
def test_every_way_to_pass_an_argument_is_checked(args: Any, kwargs: Any, error: type[Exception], message: str) -> None:
    assert start("n", "t", mode="b", workers=2) == "n"
    with pytest.raises(error, match=message):
        start(*args, **kwargs)


def test_the_check_does_not_use_up_a_generator() -> None:
    @checked
    def total(numbers: Iterable[int]) -> int:
        return sum(numbers)

    assert total(generator(5)) == 5


def test_a_dataclass_is_checked_before_its_fields_are_used() -> None:
    @checked
    @dataclass(frozen=True)
    class Settings:
        prune: bool = False

    with pytest.raises(TypeError, match="prune: expected True or False, got 'false'"):
        Settings("false")


def test_a_coroutine_behind_a_lambda_is_reported_when_it_is_returned() -> None:
    assert not_coroutine(5, "on_add") == 5
    with pytest.raises(TypeError, match="on_add: returned a coroutine of coroutine, which would never run"):
        not_coroutine(coroutine(1), "on_add")


@pytest.mark.parametrize("count", range(4))
def test_a_callback_is_accepted_exactly_if_python_can_call_it(count: int) -> None:
    rule = rule_for(Callable[[int] * count, object])
    for parts in itertools.product(["", "a", "a, /"], ["", "b", "b=0"], ["", "*c", "*, d", "*c, d=0"], ["", "**e"]):
        function = eval(f"lambda {', '.join(filter(None, parts))}: None")
        takes_self = function.__code__.co_argcount > 0
        for callback in [function, function.__get__(object())] if takes_self else [function]:
            try:
                callback(*range(count))
            except TypeError:
                assert not rule.accepts(callback), parts
            else:
                assert rule.accepts(callback), parts
