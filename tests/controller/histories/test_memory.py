"""The search for what is remembered of deleted objects must find a value wherever a class may keep it."""

from collections import deque

import pytest
from cachetools import LRUCache

from informers import ObjectKey
from pysedna import Manager
from pysedna.testing import FakeClient
from tests.controller.histories.memory import holders

KEY = ObjectKey("default", "gone")


def _cache() -> object:
    cache: LRUCache[ObjectKey, int] = LRUCache(8)
    cache[KEY] = 1
    return cache


@pytest.mark.parametrize(
    "memory",
    [{"default/gone": 1}, {1: [KEY]}, {(KEY, 1)}, deque([KEY]), _cache(), (lambda key: lambda: key)(KEY)],
    ids=["key", "value", "set", "deque", "cache", "closure"],
)
def test_the_attribute_that_holds_a_value_is_named(memory: object) -> None:
    manager = Manager(FakeClient(), name="test", http=None)

    def is_trace(value: object) -> bool:
        return isinstance(value, ObjectKey | str) and str(value) == "default/gone"

    assert holders(manager, is_trace) == set()
    vars(manager)["planted"] = memory
    assert holders(manager, is_trace) == {"Manager.planted"}
