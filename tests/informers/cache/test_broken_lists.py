"""Lists that no good server gives: pages that lead nowhere."""

import pytest

from informers import MalformedResponseError, ReflectorConfig, Resource
from informers.cache.reflector_core import Reaction, ReflectorCore, RequestList, RequestWatch, Wait
from informers.rest.decoder import ObjectDecoder
from pysedna.testing import FakeClient


def test_a_repeated_continue_token_falls_back_to_an_unpaged_list():
    core = ReflectorCore(ReflectorConfig(), random=lambda: 0.0)
    assert core.next(0.0) == RequestList(500, None)
    assert core.on_page(0.0, "10", "token") is Reaction.COLLECT
    assert core.next(0.0) == RequestList(500, "token")
    assert core.on_page(0.0, "10", "token") is Reaction.STALE
    assert core.failure is not None
    assert "same continue token twice" in core.failure.message
    assert core.next(0.0) == RequestList(None, None)
    # and where the list in one piece comes in such pages too, it is not asked for in a loop
    assert core.on_page(0.0, "10", "token") is Reaction.COLLECT
    assert isinstance(core.next(0.0), RequestList)
    assert core.on_page(0.0, "10", "token") is Reaction.STALE
    assert isinstance(core.next(0.0), Wait)


def test_iterating_over_a_list_ends_at_a_repeated_continue_token(monkeypatch):
    monkeypatch.setattr(
        Resource, "list", lambda self, **options: ObjectDecoder("v1", "Pod").page(
            b'{"metadata":{"continue":"token"},"items":[{"metadata":{"name":"a"}}]}'
        )
    )  # fmt: skip
    objects = FakeClient().resource("v1", "Pod").iterate()
    assert [next(objects).name, next(objects).name] == ["a", "a"]
    with pytest.raises(MalformedResponseError, match="same continue token twice"):
        next(objects)


def test_a_change_between_two_pages_comes_on_the_watch():
    core = ReflectorCore(ReflectorConfig(), random=lambda: 0.0)
    core.next(0.0)
    assert core.on_page(0.0, "10", "token") is Reaction.COLLECT
    core.next(0.0)
    assert core.on_page(0.0, "12", None) is Reaction.SNAPSHOT  # an object of the first page may have changed at 11
    watch = core.next(0.0)
    assert isinstance(watch, RequestWatch)
    assert watch.resource_version == core.version == "10"
